package sqlite

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/postrider/postrider/relay"
)

// rowid reads what this store gave out as a RowID.
func rowid(id relay.RowID) (int64, error) {
	n, err := strconv.ParseInt(string(id), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("row %q is not one of this table", string(id))
	}
	return n, nil
}

func rowID(n int64) relay.RowID { return relay.RowID(strconv.FormatInt(n, 10)) }

// list writes numbers for IN, through JSON so that there is no limit on how many.
func list(ids []int64) string {
	text, _ := json.Marshal(ids) // numbers always encode
	return "SELECT value FROM json_each(" + lit(string(text)) + ")"
}
