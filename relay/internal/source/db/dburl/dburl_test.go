package dburl

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var translations = map[string]string{
	" \"postgres://u@h/d\"\u00a0\n":                                    "postgres://u@h/d",
	"postgres://h/d?user=u&password=a+b&ssl=true&TimeZone=UTC":         "postgres://h/d?user=u&password=a+b&ssl=true&TimeZone=UTC",
	"jdbc:postgresql://h/d?user=u&password=p@#&currentSchema=s":        "postgresql://u:p%40%23@h/d?search_path=s",
	"jdbc:postgresql://a:1,b:2/d?ssl=true&amp;prepareThreshold=0":      "postgresql://a:1,b:2/d?sslmode=verify-full",
	"postgresql+asyncpg://u:p@h/d?ssl=require":                         "postgresql://u:p@h/d?sslmode=require",
	"postgresql+psycopg2://u@h/d?options=-c+a%3Db":                     "postgresql://u@h/d?options=-c%20a%3Db",
	"postgresql://u@h/d?schema=Shop&connection_limit=5":                "postgresql://u@h/d?search_path=%22Shop%22",
	"postgresql://u@h/d?sslaccept=strict&sslcert=ca":                   "postgresql://u@h/d?sslrootcert=ca&sslmode=verify-full",
	`host=h port = 1 user=u password='a \'b' dbname=d sslmode=require`: "postgres://u:a%20%27b@h:1/d?sslmode=require",
	"host=/run/pg dbname=d":                                            "postgres:///d?host=%2Frun%2Fpg",
	"u:p@/?%@tcp(h:1)/d?parseTime=True&loc=Asia/Shanghai&timeout=3s":   "mysql://u:p%40%2F%3F%25@h:1/d?connect_timeout=3s",
	"mysql:p@unix(/run/m.sock)/d":                                      "mysql://mysql:p@localhost/d?socket=%2Frun%2Fm.sock",
	"u@/d":                                                             "mysql://u@127.0.0.1/d",
	"mysql://u:p%40@tcp(h)/d":                                          "mysql://u:p%40@h/d",
	"mysql2://u@h/d?pool=5&timeout=5000&connect_timeout=3":             "mysql://u@h/d?connect_timeout=3s",
	"jdbc:mysql://h/d?useSSL=false&connectTimeout=300":                 "mysql://h/d?connect_timeout=300ms&tls=false",
	"jdbc:mysql://h/d?useSSL=true&verifyServerCertificate=true":        "mysql://h/d?tls=verify-ca",
	"jdbc:mariadb://h/d?useSsl=true&user=u&password=a+b":               "mariadb://u:a%2Bb@h/d?tls=true",
	"mysql://u@h/d?ssl-mode=REQUIRED":                                  "mysql://u@h/d?tls=skip-verify",
	"mysql://u@h/d?ssl-mode=REQUIRED&ssl-ca=ca":                        "mysql://u@h/d?tls_ca=ca&tls=verify-ca",
	"mysql://u@h/d?tls=true&useSSL=false":                              "mysql://u@h/d?tls=true",
	"mysql://u@h/d?tls=skip-verify&tls_ca=ca":                          "mysql://u@h/d?tls=skip-verify&tls_ca=ca",
	"mysql+pymysql://u@h/d?ssl_cipher=x":                               "mysql://u@h/d?ssl_cipher=x",
	"mysql://u@h/d?binlog_row_image=minimal&tls=true":                  "mysql://u@h/d?binlog_row_image=minimal&tls=true",
	"jdbc:mariadb://h/d?binlogRowImage=MINIMAL":                        "mariadb://h/d?binlog_row_image=minimal",
	"u@tcp(h)/d?binlog_row_image=%27MINIMAL%27":                        "mysql://u@h/d?binlog_row_image=minimal",
	"jdbc:sqlite:/a.db":                                                "sqlite:/a.db",
	"sqlite:///a.db":                                                   "sqlite:///a.db",
	"sqlite+aiosqlite:///a.db":                                         "sqlite:a.db",
	"file:a.db?_pragma=busy_timeout(50)&_journal_mode=WAL":             "sqlite:a.db?busy_timeout=50ms",
}

func TestNormalize(t *testing.T) {
	for raw, want := range translations {
		got, _, err := Normalize(raw)
		require.NoError(t, err, raw)
		require.Equal(t, want, got, raw)
		again, notices, err := Normalize(got)
		require.NoError(t, err, raw)
		require.Equal(t, got, again)
		require.Empty(t, notices)
	}
}

func TestNormalize_RejectsWithoutQuotingValues(t *testing.T) {
	for _, raw := range []string{
		"hunter2", "host=h;password=hunter2", "host=h user= password=hunter2", "host=h password='hunter2",
		"DATABASE_URL=postgres://u:hunter2@h/d", "u:hunter2@h/d", "jdbc:oracle:thin:u/hunter2@/d",
		"jdbc:mysql://h/d;password=hunter2", "jdbc:mysql://h/d?password=a&hunter2",
		"jdbc:mysql://(host=h,password=hunter2)/d", "mysql://u@h/d?sslMode=hunter2", "mysql+ssl://u@h/d",
		"jdbc:mysql://h/d?trustCertificateKeyStoreUrl=hunter2", "jdbc:postgresql://h/d?sslfactory=hunter2",
		"host=h gssencmode=require", "mysql://u@h/d?binlog_row_image=hunter2", "mysql://u@h/d?binlog_row_image=", "mysql://u@h/d?binlog_row_image",
	} {
		_, _, err := Normalize(raw)
		require.Error(t, err, raw)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

// Any text is safe to parse, and survives as the password of each form.
func FuzzNormalize(f *testing.F) {
	for raw := range translations {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _, _ = Normalize(text)
		password := "p" + text
		for _, raw := range []string{
			"u:" + password + "@tcp(h)/d",
			"host=h user=u dbname=d password='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(password) + "'",
			"jdbc:postgresql://h/d?user=u&password=" + url.QueryEscape(password),
		} {
			got, _, err := Normalize(raw)
			require.NoError(t, err, raw)
			u, err := url.Parse(got)
			require.NoError(t, err, raw)
			require.Equal(t, url.UserPassword("u", password), u.User, raw)
			require.Equal(t, "h/d", u.Host+u.Path+u.RawQuery, raw)
		}
	})
}
