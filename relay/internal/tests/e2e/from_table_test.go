package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/adopt/infer"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// publicTable is an entry of testdata/from_table.yaml.
type publicTable struct {
	Name, Server, Table, Before, Columns, Row string
	Asks                                      []string
	Want                                      map[string]string
}

var sentOrPending = regexp.MustCompile(`<([^|]*)\|([^>]*)>`)

// create fills the table and returns the number of sent rows. The UUIDs sort against the order of writing.
func (p publicTable) create(r *rig) (sent int64) {
	if p.Before != "" {
		r.exec(p.Before)
	}
	r.exec("CREATE TABLE " + p.Table + " (" + p.Columns + ")")
	insert := func(n int, choice string) {
		r.exec("INSERT INTO " + p.Table + " VALUES (" + strings.NewReplacer(
			"$uuid", fmt.Sprintf("'%d0000000-0000-4000-8000-00000000000a'", 9-n), "$key", fmt.Sprintf("'k%d'", n%2),
			"$payload", fmt.Sprintf(`'{"n":%d,"orderId":"k%d"}'`, n, n%2), "$time", fmt.Sprintf("'2025-03-01 08:00:0%d'", n),
			"$epoch", fmt.Sprint(1740816000+n), "$topic", r.name, "$n", fmt.Sprint(n),
		).Replace(sentOrPending.ReplaceAllString(p.Row, choice)) + ")")
	}
	if sentOrPending.MatchString(p.Row) {
		insert(0, "$1")
		sent = 1
	}
	for n := 1; n <= 6; n++ {
		insert(n, "$2")
	}
	return sent
}

// answers checks that config init names each key that the table leaves open, and returns the flags that set them.
func (p publicTable) answers(r *rig) (flags []string) {
	for _, answer := range p.Asks {
		key, _, _ := strings.Cut(answer, "=")
		_, stderr, code := r.run("config", "init", "postrider.yaml", "--from-table", p.Table)
		require.Equal(r.t, 2, code)
		require.Contains(r.t, stderr, key)
		flags = append(flags, "--set", answer)
	}
	return flags
}

var nearestOrder = regexp.MustCompile(`to accept that events .* --set '?(outbox.order_by=[^'\n]*)`)

// initFromTable returns the report of config init, and its settings by the last part of their keys. If the command asks about
// the order, the answer is the column that it suggests.
func (r *rig) initFromTable(file, table string, args ...string) (result infer.Result, settings map[string]string) {
	r.t.Helper()
	args = append([]string{"config", "init", file, "--from-table", table, "-o", "json"}, args...)
	out, stderr, code := r.run(args...)
	if order := nearestOrder.FindStringSubmatch(stderr); order != nil {
		out, stderr, code = r.run(append(args, "--set", order[1])...)
	}
	require.Zero(r.t, code, stderr)
	require.NoError(r.t, json.Unmarshal([]byte(out), &result))
	settings = map[string]string{}
	for _, s := range result.Settings {
		settings[strings.TrimPrefix(path.Ext(s.Key), ".")] = s.Text()
	}
	return result, settings
}

func TestFromTable_PublicTablesRelayWithoutEdits(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/from_table.yaml")
	require.NoError(t, err)
	var tables []publicTable
	require.NoError(t, yaml.UnmarshalWithOptions(text, &tables, yaml.Strict()))
	for i, p := range tables {
		t.Run(p.Name, func(t *testing.T) {
			if i > 0 {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, p.Server)
			r.dropSlotsAtEnd()
			sent := p.create(r)
			if strings.Contains(p.Row, "$topic") {
				r.env = slices.DeleteFunc(r.env, func(v string) bool { return strings.HasPrefix(v, "POSTRIDER_TOPIC=") })
			}
			result, settings := r.initFromTable("postrider.yaml", p.Table, p.answers(r)...)
			for key, want := range p.Want {
				require.Equal(t, want, settings[key], "%s in\n%s", key, result.YAML)
			}
			if regexp.MustCompile(`(?i)serial|auto_?increment|identity`).MatchString(p.Columns) {
				require.NotRegexp(t, "order_by:.*given by", result.YAML, "a column that the database numbers needs no question")
			}
			require.Equal(t, []int64{6, sent, 0}, []int64{result.Pending, result.Sent, result.Other})

			r.set("config", "postrider.yaml")
			r.ok("schema", "apply")
			r.drainLog()
			got := map[string][]int{}
			for _, record := range r.records() {
				var value struct{ N int }
				require.NoError(t, json.Unmarshal(record.Value, &value))
				got[string(record.Key)] = append(got[string(record.Key)], value.N)
			}
			require.Equal(t, map[string][]int{"k1": {1, 3, 5}, "k0": {2, 4, 6}}, got)
			if settings["after_send"] != "leave" {
				after, _ := r.initFromTable("-", p.Table) // with the generated file as its input
				require.Zero(t, after.Pending+after.Other)
			}
		})
	}
}

func TestFromTable_RecognizesOwnAndArticleTables(t *testing.T) {
	t.Parallel()
	for preset, create := range map[string]func(*rig){"postrider": (*rig).ownTable, "article-": (*rig).articleTable} {
		t.Run(preset, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, nil, func(t *testing.T, r *rig) {
				env := r.env
				create(r)
				r.env = env
				_, settings := r.initFromTable("-", r.table)
				require.Contains(t, settings["preset"], preset)

				want := r.insert(250, 3)
				result, _ := r.initFromTable("postrider.yaml", r.table)
				require.EqualValues(t, 250, result.Pending)
				r.ok("run", "--until-drained", "-c", "postrider.yaml")
				require.Equal(t, want, r.published())
			})
		})
	}
}

func TestFromTable_MatchesTheWrittenMappings(t *testing.T) {
	eachDesign(t, "", func(_ *testing.T, r *rig, d tableDesign) {
		var asks []string
		if d.After == "" {
			asks = []string{"relay.after_send=delete"}
		} else if d.Name == "spring-modulith" {
			asks = []string{"outbox.where={listener_id: kafka}"}
		}
		_, settings := r.initFromTable("postrider.yaml", d.Table, publicTable{Table: d.Table, Asks: asks}.answers(r)...)
		r.set("config", "postrider.yaml")
		r.ok("schema", "apply")
		r.drainLog()
		d.checkRecords(r, settings["event_id_prefix"], 6)
		d.checkRows(r)
	})
}
