package mysql

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay"
)

// Own implements table.Scanner. Scans begin at the oldest row that is due, so there is only the past to forget.
func (s *tableDriver) Own(context.Context, []relay.OwnLane) error {
	s.floor, s.cut, s.judgedFrom = floor{}, cut{}, 0
	return nil
}

// Low implements table.Scanner. There is no position to know.
func (s *tableDriver) Low() string { return "" }

func (l *layout) inLanes() string {
	return l.Lanes.Filter(laneOf(fmt.Sprintf("COALESCE(%s, CAST(CAST(%s AS CHAR) AS BINARY))", l.key, col(l.cols.ID)), l.Options.Lanes))
}

// laneOf is relay.LaneOf of bytes in SQL.
func laneOf(bytes string, n int32) string {
	return fmt.Sprintf("CAST(CONV(LEFT(SHA2(%s, 256), 8), 16, 10) AS UNSIGNED) %% %d", bytes, n)
}
