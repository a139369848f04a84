package sqlite

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"hash/crc32"
	"sync"

	sqlite "modernc.org/sqlite"

	"github.com/postrider/postrider/relay"
)

// laneDriver is the driver of the relay's own connections: SQLite has no digest built in, so they bring the
// lane of a key along.
var laneDriver = sync.OnceValue(func() string {
	const name = "postrider-sqlite"
	d := &sqlite.Driver{}
	d.MustRegisterFunction("postrider_lane", &sqlite.FunctionImpl{
		NArgs: 2, Deterministic: true,
		VolatileArgs: true, // texts come whole, NUL and all
		Scalar: func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
			key, isText := args[0].(string)
			n, isNumber := args[1].(int64)
			if !isText || !isNumber {
				return nil, fmt.Errorf("postrider_lane(%T, %T): want a string and a number", args[0], args[1])
			}
			return int64(relay.LaneOf(key, int32(n))), nil
		},
	})
	d.MustRegisterFunction("postrider_digest", &sqlite.FunctionImpl{
		NArgs: -1, Deterministic: true, VolatileArgs: true,
		Scalar: func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
			sum := crc32.NewIEEE()
			for _, value := range args {
				fmt.Fprintf(sum, "%s,", value)
			}
			return int64(sum.Sum32()), nil
		},
	})
	sql.Register(name, d)
	return name
})

// Own implements table.Scanner. Scans begin at the oldest row that is due, so there is only the past to forget.
func (s *tableDriver) Own(context.Context, []relay.OwnLane) error {
	s.floor, s.cut, s.judgedFrom = floor{}, 0, 0
	return nil
}

// Low implements table.Scanner. There is no position to know.
func (s *tableDriver) Low() string { return "" }

func (l *layout) inLanes() string {
	return l.Lanes.Filter(fmt.Sprintf("postrider_lane(coalesce(%s, CAST(rowid AS TEXT)), %d)", l.key, l.Options.Lanes))
}
