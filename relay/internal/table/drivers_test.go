package table_test

import (
	"os"
	"testing"

	"github.com/postrider/postrider/relay/internal/drivers"
	"github.com/postrider/postrider/relay/internal/table"
	"github.com/postrider/postrider/relay/mysql"
	"github.com/postrider/postrider/relay/postgres"
)

func TestMain(m *testing.M) {
	table.Drivers.Connect, table.Drivers.Postgres, table.Drivers.MySQL = drivers.Connect, postgres.OpenDB, mysql.OpenDB
	os.Exit(m.Run())
}
