package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// tableDesign is an entry of testdata/designs.yaml. Its texts can contain the placeholders of expand.
type tableDesign struct {
	Name, Table, Columns string
	Servers              []string
	Row                  string // the values of one row
	Pending, Sent        string // replace <state> in Row; empty if the table records no state
	Config               string

	ID, Key string // of the expected record, without the id prefix; <uuid> and <key> by default
	Headers map[string]string
	After   string // holds for every row at the end; empty if the rows are deleted
}

// eachDesign runs f on a table with the pending events 1 to 6 and, if it can hold one, a sent event 0.
// Only the case named by always runs in the wide tier.
func eachDesign(t *testing.T, always string, f func(t *testing.T, r *rig, d tableDesign)) {
	t.Parallel()
	text, err := os.ReadFile("testdata/designs.yaml")
	require.NoError(t, err)
	var designs []tableDesign
	require.NoError(t, yaml.UnmarshalWithOptions(text, &designs, yaml.Strict()))
	for _, d := range designs {
		for _, server := range d.Servers {
			name := d.Name + "/" + server
			t.Run(name, func(t *testing.T) {
				if name != always {
					tier.Full(t)
				}
				t.Parallel()
				r := newRig(t, server)
				r.dropSlotsAtEnd()
				if schema, _, ok := strings.Cut(d.Table, "."); ok && r.isPostgres() {
					r.exec("CREATE SCHEMA " + schema)
				}
				r.table = d.Table
				r.exec("CREATE TABLE " + d.Table + " (" + d.Columns + ")")
				if d.Sent != "" {
					d.insert(r, d.Sent, 0)
				}
				d.insert(r, d.Pending, 1, 2, 3, 4, 5, 6)
				f(t, r, d)
			})
		}
	}
}

// expand fills in the values of event n, from 0 to 9. The UUIDs descend.
func (tableDesign) expand(r *rig, text string, n int) string {
	key := fmt.Sprint(701 + n%2)
	return strings.NewReplacer("<n>", fmt.Sprint(n), "<key>", key, "<topic>", r.name,
		"<uuid>", fmt.Sprintf("%xdeadbee-1111-4222-8333-444444444444", 15-n), "<time>", fmt.Sprint("2025-03-01 08:00:0", n),
		"<json>", fmt.Sprintf(`{"scan": %d, "parcelId": "%s"}`, n, key)).Replace(text)
}

func (d tableDesign) insert(r *rig, state string, events ...int) {
	for _, n := range events {
		r.exec("INSERT INTO " + d.Table + " VALUES (" + d.expand(r, strings.ReplaceAll(d.Row, "<state>", state), n) + ")")
	}
}

// configure selects the design's configuration and returns its event id prefix.
func (d tableDesign) configure(r *rig) (prefix string) {
	file := filepath.Join(r.dir, "design.yaml")
	require.NoError(r.t, os.WriteFile(file, []byte(d.expand(r, d.Config, 0)), 0o600))
	r.env = slices.DeleteFunc(r.env, func(v string) bool { return strings.HasPrefix(v, "POSTRIDER_TOPIC=") })
	r.set("config", file)
	cfg, err := config.Load(config.Options{File: file})
	require.NoError(r.t, err)
	return cfg.Outbox.EventIDPrefix
}

// checkRecords expects exactly the events 1 to last, in order within each key.
func (d tableDesign) checkRecords(r *rig, prefix string, last int) {
	want, got := map[string][]map[string]string{}, map[string][]map[string]string{}
	for n := 1; n <= last; n++ {
		fields := map[string]string{"id": prefix + d.expand(r, cmp.Or(d.ID, "<uuid>"), n), "value": d.expand(r, "<json>", n)}
		for name, value := range d.Headers {
			fields[name] = d.expand(r, value, n)
		}
		key := d.expand(r, cmp.Or(d.Key, "<key>"), n)
		want[key] = append(want[key], fields)
	}
	for _, record := range r.records() {
		fields := map[string]string{"id": cmp.Or(header(record, "event_id"), header(record, "id")), "value": string(record.Value)}
		for name := range d.Headers {
			fields[name] = header(record, name)
		}
		got[string(record.Key)] = append(got[string(record.Key)], fields)
	}
	require.Equal(r.t, want, got)
}

func (d tableDesign) checkRows(r *rig) {
	require.Equal(r.t, d.After == "", r.count("TRUE") == 0, "rows are deleted")
	require.Equal(r.t, r.count("TRUE"), r.count(cmp.Or(d.After, "TRUE")), d.After)
}

func TestDesigns_RelayUnaltered(t *testing.T) {
	eachDesign(t, "cap/mysql", func(_ *testing.T, r *rig, d tableDesign) {
		prefix := d.configure(r)
		// Many designs record only a time, or ids that their library assigns.
		if stdout, _, _ := r.run("doctor", "--set", "http.listen=off"); strings.Contains(stdout, "order.unrecorded") {
			r.set("outbox.order_by", regexp.MustCompile(`you accept it, set outbox.order_by: (.+)`).FindStringSubmatch(stdout)[1])
		}
		r.ok("schema", "apply")
		r.drainLog()
		d.insert(r, d.Pending, 7)
		r.drainLog()
		d.checkRecords(r, prefix, 7)
		d.checkRows(r)
	})
}

func TestDesigns_SameRecordsFromTheLog(t *testing.T) {
	eachDesign(t, "watermill/postgres", func(t *testing.T, r *rig, d tableDesign) {
		if r.server == onSQLite {
			t.Skip("SQLite has no change log")
		}
		d.configure(r)
		r.set("relay", "{source: tail, after_send: leave, snapshot: initial}")
		r.set("outbox.event_id_prefix", "log-")
		r.drainLog()
		d.insert(r, d.Pending, 7, 8)
		r.drainLog()
		d.checkRecords(r, "log-", 8)

		rows := r.count("TRUE")
		r.ok("source", "drop", "--delete-published", "--yes")
		require.Equal(t, rows-8, r.count("TRUE"))
	})
}
