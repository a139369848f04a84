package e2e

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// drill is an outbox whose relays have only the documented privileges. The rig's own connection is the owner's.
type drill struct {
	*rig
	setup   []string
	subject *release  // the version under test; nil for the checkout
	pair    *pair     // nil on a shared server
	proxy   *tcpProxy // with the set-up "proxy"
	hosts   string    // in the relays' URL
	want    []int     // the events that Kafka should have, by number
}

var drillVersions = map[string]*release{"checkout": nil, "release": lastRelease, "0.3.0": releaseAt("79f214bc"),
	"0.4.0": releaseAt(formatVersion4), "0.5.0": releaseAt(formatVersion5), "0.6.0": releaseAt(formatVersion6)}

// newDrill takes a set-up, which is a database and any of these words:
//
//	tail, log-only, delete      the mode, instead of polling and marking
//	single, rows                the claim mode, instead of lanes
//	article, sent_at, timeless  a table without receipts: the article's, one without a status, or one without times
//	row-ids                     event ids are row ids
//	pruned                      sent rows are deleted before the operation
//	list, proxy                 the URL names both servers of a pair, or an address that can move
//	from-release, from-checkout that one runs the relays before the operation, as in an upgrade or a rollback
//	from-VERSION                an older release has stored what the checkout finds, and does not run beside it
//
// An operation may know further words. It begins by choosing its servers, with onShared, onPair or on.
func newDrill(t *testing.T, setup string, subject *release) *drill {
	words := strings.Fields(setup)
	return &drill{rig: &rig{t: t, server: words[0]}, setup: words, subject: subject}
}

func (d *drill) is(word string) bool { return slices.Contains(d.setup, word) }

func (d *drill) onShared() {
	d.on(newRig(d.t, d.server))
	d.dropRoleAtEnd()
	d.dropSlotsAtEnd()
}

func (d *drill) onPair() {
	d.pair = newPair(d.t, d.server)
	d.on(d.pair.rig)
}

// on creates the outbox and the relays' role in a rig's database.
func (d *drill) on(r *rig) {
	d.rig, r.release = r, d.subject
	d.db.SetMaxIdleConns(0) // Idle connections would not survive a restart.
	d.set("relay.lanes", "2")
	d.set("relay.session_timeout", "6s")
	for _, word := range d.setup {
		if version, ok := strings.CutPrefix(word, "from-"); ok {
			require.Contains(d.t, drillVersions, version)
			d.release = drillVersions[version]
		}
		switch word {
		case "tail", "log-only":
			d.useMode(word)
		case "single", "rows":
			d.useClaim(word)
		case "delete":
			d.set("relay.after_send", word)
		}
	}
	d.hosts = ownHost(d)
	if d.is("list") {
		d.hosts = bothHosts(d)
	} else if d.is("proxy") {
		d.proxy = d.proxyDatabase()
		d.hosts = d.proxy.Addr
	}
	d.createRole()
	d.createOutbox()
}

func (d *drill) ownerURL() *url.URL {
	u, err := url.Parse(d.url)
	require.NoError(d.t, err)
	return u
}

func (d *drill) relayURL(hosts string) string {
	if d.server == onSQLite {
		return d.url
	}
	u := d.ownerURL()
	u.Host, u.User = hosts, url.UserPassword(d.name, "secret")
	return u.String()
}

// pointAt gives the commands started afterwards the relays' role at these hosts.
func (d *drill) pointAt(hosts string) {
	d.hosts = hosts
	d.set("database.url", d.relayURL(hosts))
}

func (d *drill) account() string {
	if d.isPostgres() {
		return d.name
	}
	return d.name + "@'" + d.ownerURL().Hostname() + "'"
}

func (d *drill) createRole() {
	if d.isPostgres() {
		d.exec("CREATE ROLE " + d.account() + " LOGIN PASSWORD 'secret'")
	} else if d.server != onSQLite {
		d.exec("CREATE USER " + d.account() + " IDENTIFIED BY 'secret'")
	}
}

func (d *drill) dropRoleAtEnd() {
	owner, account := *d.rig, d.account()
	d.t.Cleanup(func() {
		if owner.isPostgres() {
			owner.exec("DROP OWNED BY " + account + "; DROP ROLE " + account)
		} else if owner.server != onSQLite {
			owner.exec("DROP USER " + account)
		}
	})
}

func (d *drill) createOutbox() {
	d.set("database.url", d.url)
	switch {
	case d.is("article") && d.isPostgres():
		d.articleTable()
		d.allow("SELECT, UPDATE (status, retry_count, next_retry_at, sent_at)", d.table)
	case d.is("article"):
		d.articleTable()
		d.allow("SELECT, UPDATE (status, retry_count, next_retry_at, sent_at, updated_at)", d.table)
	case d.is("sent_at"):
		d.createMapped("sent_at timestamp NULL")
		d.allow("SELECT, UPDATE (sent_at)", d.table)
		d.allow("SELECT, INSERT, UPDATE, DELETE", d.table+"_postrider")
	case d.is("timeless"):
		d.legacyTable("id SERIAL, aggregate_type TEXT, event_type TEXT, " + legacyEvent + ", " + legacyState)
		d.allow("SELECT, UPDATE (status, retry_count, next_retry_at)", d.table)
	default:
		d.ownTable()
		d.allowAsIn(checkoutFile(d.t, d.forDatabase("deploy/grants/*.sql")))
	}
	if d.is("row-ids") {
		d.set("outbox.columns.event_id", "id")
		d.set("outbox.event_id_prefix", "none")
	}
	d.allowMode()
	d.pointAt(d.hosts)
}

// allowMode grants what the manual requires for the mode.
func (d *drill) allowMode() {
	if d.is("delete") {
		d.allow("DELETE", d.table)
	}
	if d.is("log-only") {
		d.allowAsIn(checkoutFile(d.t, "docs/relay/log-only.md"))
	}
	if d.is("log-only") || d.is("tail") {
		postgres, mysql, _ := strings.Cut(checkoutFile(d.t, "docs/relay/tailing.md"), "## MySQL")
		d.allowAsIn(map[bool]string{true: postgres, false: mysql}[d.isPostgres()])
	}
}

func (d *drill) allow(privileges, table string) {
	if d.server != onSQLite {
		d.grant(privileges, table, d.account())
	}
}

func (d *drill) allowAsIn(text string) {
	if d.server == onSQLite {
		return
	}
	names := strings.NewReplacer("postrider_relay", d.account(), "shop", d.ownerURL().Path[1:])
	for _, statement := range regexp.MustCompile(`(?m)^(GRANT|ALTER ROLE) [^;]+;`).FindAllString(text, -1) {
		d.exec(names.Replace(statement))
	}
}

func checkoutFile(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(checkout, name))
	require.NoError(t, err)
	return string(text)
}

// restart restarts the pair's primary, which no longer waits for its standby.
func (d *drill) restart() {
	d.pair.replicateAsynchronously()
	d.exec("DROP TABLE replicated")
	d.pair.restartPrimary(func() {})
}

// promote makes the standby the database that services write to.
func (d *drill) promote() {
	d.pair.proxy = d.proxy
	d.pair.promote()
}

// fork returns a drill with the same settings on another server. The events written there are numbered from 101.
func (d *drill) fork(database string) *drill {
	other := *d
	other.rig, other.want = d.at(database), slices.Clone(d.want)
	other.written = 100
	other.pointAt(ownHost(&other))
	return &other
}

// splitOffCopy promotes the standby while the primary goes on.
func (d *drill) splitOffCopy() *drill {
	d.pair.replicateAsynchronously()
	d.pair.servers("promote", "b")
	return d.fork(d.pair.b.String())
}

// dumpToNewServer loads the database into a server of a later PostgreSQL release.
func (d *drill) dumpToNewServer() *drill {
	target := *d.rig
	target.server = onPostgresNewest
	target.createDatabase()
	other := d.fork(target.url)
	other.createRole()
	other.dropRoleAtEnd()
	other.load(d.dump())
	return other
}

func (d *drill) dump() string {
	if d.isPostgres() {
		return d.client("", "pg_dump", "--clean", "--if-exists")
	}
	return d.client("", "mariadb-dump")
}

func (d *drill) load(dump string) {
	if d.isPostgres() {
		d.client(dump, "psql", "-X", "-v", "ON_ERROR_STOP=1")
	} else {
		d.client(dump, "mariadb")
	}
}

// client runs one of the database's own programs as the owner.
func (d *drill) client(input, program string, args ...string) string {
	if _, err := exec.LookPath(program); err != nil {
		d.t.Skip(err)
	}
	if u := d.ownerURL(); d.isPostgres() {
		args = append(args, d.url)
	} else {
		args = append(args, "--no-defaults", "-h", u.Hostname(), "-P", u.Port(), "-u", u.User.Username(), u.Path[1:])
	}
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	require.NoError(d.t, err, stderr.String())
	return string(out)
}
