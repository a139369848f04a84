package table_test

import (
	"os"
	"testing"

	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/mysql"
	"github.com/postrider/postrider/relay/internal/source/postgres"
	"github.com/postrider/postrider/relay/internal/source/table"
)

func TestMain(m *testing.M) {
	table.Drivers.Connect, table.Drivers.Postgres, table.Drivers.MySQL = drivers.Connect, postgres.OpenDB, mysql.OpenDB
	os.Exit(m.Run())
}
