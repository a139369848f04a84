package pgconnect

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// A replica whose sessions would be SERIALIZABLE refuses the first statement.
func TestExplain_WaitsOutAReplica(t *testing.T) {
	t.Parallel()
	config, err := newConfig(event.StoreOptions{URL: "postgres://app@db/shop"})
	require.NoError(t, err)
	setup := diagnosis.As(Explain("", config, &pgconn.PgError{Code: "0A000", Message: "cannot use serializable mode in a hot standby"}))
	require.Equal(t, diagnosis.Unreachable, setup.Kind)
	require.Contains(t, setup.Error(), "read-only replica")
}

// The relay waits for a rotated password only if the error has PostgreSQL's code for a wrong one.
func TestExplain_GivesAPoolersLoginFailureTheServersCode(t *testing.T) {
	t.Parallel()
	config, err := newConfig(event.StoreOptions{URL: "postgres://app:pw@db/shop"})
	require.NoError(t, err)
	var pg *pgconn.PgError
	require.ErrorAs(t, Explain("", config, &pgconn.PgError{Code: "08P01", Message: "SASL authentication failed"}), &pg)
	require.Equal(t, "28P01", pg.Code)
	busy := Explain("", config, &pgconn.PgError{Code: "08P01", Message: "no more connections allowed (max_client_conn)"})
	require.Equal(t, diagnosis.Unreachable, diagnosis.As(busy).Kind)
}

func TestExplain_NamesTheClientCertificateThatTheServerRefuses(t *testing.T) {
	t.Parallel()
	config, err := newConfig(event.StoreOptions{URL: "postgres://app@db/shop"})
	require.NoError(t, err)
	for _, message := range []string{"connection requires a valid client certificate", `certificate authentication failed for user "app"`} {
		require.Contains(t, diagnosis.As(Explain("", config, &pgconn.PgError{Code: "28000", Message: message})).Fix.String(), "sslcert and sslkey")
	}
	other := &pgconn.PgError{Code: "28000", Message: `no pg_hba.conf entry for host "::1", user "app", database "certificates", no encryption`}
	require.Contains(t, diagnosis.As(Explain("", config, other)).Fix.String(), "pg_hba.conf")
}

// Whoever pasted an example with sslmode=require would stop checking the server's certificate.
func TestAnUnreadableCAIsNotAnsweredWithAWeakerSSLMode(t *testing.T) {
	t.Parallel()
	_, err := newConfig(event.StoreOptions{URL: "postgres://app@db/shop?sslmode=verify-full&sslrootcert=" + t.TempDir() + "/ca.pem"})
	require.ErrorContains(t, err, "sslrootcert")
	require.NotContains(t, err.Error(), "sslmode=require")
}

func TestAFaultyTLSFileIsToldFromAFaultyConnectionString(t *testing.T) {
	missing, garbled := filepath.Join(t.TempDir(), "absent.pem"), filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(garbled, []byte("no PEM"), 0o600))
	for _, c := range []struct{ name, variable, query, reason, fix string }{
		{"missing", "", "sslmode=verify-full&sslrootcert=" + missing, "CA file: " + missing + ": no such file or directory", "readable"},
		{"missing in the environment", missing, "sslmode=verify-ca", "CA file: " + missing + ": no such file or directory", "PGSSLROOTCERT"},
		{"mistyped URL", "", "sslmode=verify-full&sslrootcert=ca.pem%3Fpassword%3Dhunter2", "CA file: no such file or directory", "readable"},
		{"pasted key", "", "sslmode=verify-full&sslrootcert=-----BEGIN%20KEY-----hunter2", "CA file: no such file or directory", "readable"},
		{"garbled", "", "sslmode=verify-full&sslrootcert=" + garbled, "unable to add CA", "PEM"},
		{"wrong option", "", "connect_timeout=soon&sslrootcert=" + garbled, "not a valid PostgreSQL connection string", "postgres://"},
		{"wrong mode", "", "sslmode=sometimes", "not a valid PostgreSQL connection string", "postgres://"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("PGSSLROOTCERT", c.variable)
			_, err := newConfig(event.StoreOptions{URL: "postgres://app:hunter2@db/shop?" + c.query})
			setup := diagnosis.As(err)
			require.NotNil(t, setup)
			require.Contains(t, setup.Reason, c.reason)
			require.Contains(t, setup.Fix.String(), c.fix)
			require.NotContains(t, err.Error(), "hunter2")
		})
	}
}
