package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDoctor_WarnsIfRetentionMayNotDelete(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.exec(strings.NewReplacer("postrider_relay", r.unprivilegedUser(), "shop", r.name).Replace(deployFile(t, r.forDatabase("grants/*.sql"))))
		r.insert(1, 1)
		r.drainLog()
		doctor := func() string { return r.ok("doctor", "--ignore", "database.long-transaction") } // Other tests have long ones.
		require.NotContains(t, doctor(), "GRANT DELETE")

		r.set("retention.sent", "1s")
		grant := regexp.MustCompile(`GRANT DELETE.*`).FindString(doctor())
		require.NotEmpty(t, grant)
		r.exec(grant)
		require.NotContains(t, doctor(), "GRANT DELETE")
		require.Equal(t, 1, r.count("status = 'SENT'"))
	})
}
