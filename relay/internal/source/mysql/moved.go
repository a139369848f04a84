package mysql

// primaryID is the server's id in SQL, or -1 if it is demoted.
const primaryID = "IF(" + demoted + ", -1, @@server_id)"

// observeServer takes the primaryID of a read.
func (s *tableDriver) observeServer(id int64) error {
	if id < 0 {
		return errDemoted
	}
	s.moves.Observe(id)
	return nil
}

// CheckMoved is primary.Moves.Check.
func (s *tableDriver) CheckMoved(busy bool) error { return s.moves.Check(busy) }
