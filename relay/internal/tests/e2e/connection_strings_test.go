package e2e

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPastedConnectionStringsReachTheTable(t *testing.T) {
	t.Parallel()
	forms := map[string][]string{
		onPostgres: {
			"jdbc:postgresql://HOST:PORT/NAME?user=USER&password=PASS&currentSchema=public&reWriteBatchedInserts=true&ApplicationName=shop",
			" postgresql+psycopg2://USER:PASS@HOST:PORT/NAME ",
			"postgresql://USER:PASS@HOST:PORT/NAME?schema=public&connection_limit=5",
			"host=HOST port=PORT user=USER password='PASS' dbname=NAME TimeZone=Asia/Shanghai",
		},
		onMySQL: {
			"jdbc:mysql://HOST:PORT/NAME?user=USER&password=PASS&useUnicode=true&characterEncoding=utf8&useSSL=false&serverTimezone=GMT%2B8&allowPublicKeyRetrieval=true",
			"USER:PASS@tcp(HOST:PORT)/NAME?charset=utf8mb4&parseTime=True&loc=Local",
			"mysql+pymysql://USER:PASS@HOST:PORT/NAME?charset=utf8mb4",
			"mysql2://USER:PASS@HOST:PORT/NAME?pool=5&ssl-mode=PREFERRED",
		},
		onMariaDB: {"jdbc:mariadb://HOST:PORT/NAME?user=USER&password=PASS&connectTimeout=30000"},
		onSQLite:  {"jdbc:sqlite:outbox.db", "file:./outbox.db?_busy_timeout=5000&_fk=1", "sqlite+pysqlite:///outbox.db"},
	}
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		u, err := url.Parse(r.url)
		require.NoError(t, err)
		password, _ := u.User.Password()
		fill := strings.NewReplacer("HOST", u.Hostname(), "PORT", u.Port(), "NAME", r.name, "USER", u.User.Username(), "PASS", password)
		for i, form := range forms[r.server] {
			r.set("database.url", fill.Replace(form))
			r.ownTable()
			r.insert(1, 1)
			require.Len(t, r.listedIDs("NEW"), i+1, form)
		}
	})
}
