package sqlite

import (
	"database/sql"
	"database/sql/driver"
	"fmt"
	"hash/crc32"
	"sync"

	sqlite "modernc.org/sqlite"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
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
			return int64(event.LaneOf(key, int32(n))), nil
		},
	})
	// A token is a blob, so keys compare by their UTF-8 bytes whatever the column's collation and the file's encoding.
	d.MustRegisterFunction("postrider_token", &sqlite.FunctionImpl{
		NArgs: 1, Deterministic: true, VolatileArgs: true,
		Scalar: func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
			if key, isText := args[0].(string); isText {
				return scan.Token(key), nil
			}
			return args[0], nil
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
