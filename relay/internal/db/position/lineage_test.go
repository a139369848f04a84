package position

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

type fixedServer struct {
	origin    Origin
	differing bool
}

func (s fixedServer) Origin(context.Context) (Origin, error)            { return s.origin, nil }
func (s fixedServer) Contradicts(context.Context, Origin) (bool, error) { return s.differing, nil }
func (fixedServer) Shared(context.Context) (bool, error)                { return true, nil }

func TestRelate_TellsTheFourCasesApart(t *testing.T) {
	const table, upgraded = "PostgreSQL 1, database shop, table outbox", "PostgreSQL 2, database shop, table outbox"
	first, restarted, second := Origin{Server: "a", Started: 1}, Origin{Server: "a", Started: 2}, Origin{Server: "b", Started: 1}
	bound := Origin{Server: "a", Started: 1, Addresses: "primary standby"}
	down, released := bound, Origin{Server: "a"}
	down.Down = true
	for name, c := range map[string]struct {
		bound   Origin
		table   string
		server  fixedServer
		address string
		history History
		want    Relation
	}{
		"through a pooler":               {bound, table, fixedServer{origin: first}, "pooler", Continues, Same},
		"bound by an earlier release":    {released, table, fixedServer{origin: restarted}, "primary", Continues, Same},
		"restart":                        {bound, table, fixedServer{origin: restarted}, "primary", Continues, Successor},
		"failover to a listed standby":   {bound, table, fixedServer{origin: second}, "standby", Lacks, Successor},
		"failover to a new address":      {down, table, fixedServer{origin: second}, "new", Continues, Successor},
		"upgrade in place":               {bound, upgraded, fixedServer{origin: second}, "primary", Continues, Successor},
		"recreated after a restart":      {bound, upgraded, fixedServer{origin: restarted}, "primary", Lacks, Successor},
		"promoted backup":                {bound, table, fixedServer{origin: second}, "staging", Continues, Copy},
		"disk clone with the same names": {bound, table, fixedServer{origin: restarted}, "staging", Continues, Copy},
		"old backup during an outage":    {down, table, fixedServer{origin: second}, "staging", Lacks, Copy},
		"dump":                           {bound, upgraded, fixedServer{origin: second}, "staging", Continues, Copy},
		"empty server at the address":    {bound, upgraded, fixedServer{origin: second}, "primary", Lacks, Another},
		"other events":                   {bound, table, fixedServer{second, true}, "primary", Continues, Another},
		"renamed":                        {bound, table + "2", fixedServer{origin: first}, "primary", Continues, Another},
		"other name":                     {bound, table + "2", fixedServer{origin: second}, "primary", Continues, Another},
	} {
		t.Run(name, func(t *testing.T) {
			site := SiteOf(c.table, &Site{Server: c.server, Address: c.address,
				History: func(context.Context, Witness) (History, error) { return c.history, nil }})
			_, err := site.Refresh(t.Context())
			require.NoError(t, err)
			relation, err := site.Relate(t.Context(), Binding{Table: table, Origin: &c.bound})
			require.NoError(t, err)
			require.Equal(t, c.want, relation)
		})
	}
}

func TestRelate_WithoutASystemIdentifierOnlyAKnownAddressInherits(t *testing.T) {
	const named, unknown = "PostgreSQL 1, database shop, table outbox", "PostgreSQL 0, database shop, table outbox"
	for name, c := range map[string]struct {
		server, address string
		history         History
		reused          bool
		want            Relation
	}{
		"the same server":                   {"a", "pooler", Lacks, false, Same},
		"restart with deleted rows":         {"b", "primary", Lacks, false, Successor},
		"other events at the address":       {"b", "primary", Lacks, true, Another},
		"a dump elsewhere during an outage": {"b", "staging", Continues, false, Copy},
	} {
		for _, tables := range [][2]string{{named, unknown}, {unknown, named}, {unknown, unknown}} {
			site := SiteOf(tables[1], &Site{Server: fixedServer{origin: Origin{Server: c.server}}, Address: c.address,
				History: func(context.Context, Witness) (History, error) { return c.history, nil },
				Reused:  func(context.Context, Witness) (bool, error) { return c.reused, nil }})
			_, err := site.Refresh(t.Context())
			require.NoError(t, err)
			relation, err := site.Relate(t.Context(), Binding{Table: tables[0], Origin: &Origin{Server: "a", Addresses: "primary", Down: true}})
			require.NoError(t, err)
			require.Equal(t, c.want, relation, "%s: %q", name, tables)
		}
	}
}

func TestSameTable_IgnoresOnlyWhatAUserCouldNotRead(t *testing.T) {
	const mysql, postgres = "MySQL database shop, table outbox", ", database shop, table outbox"
	for pair, want := range map[[2]string]bool{
		{mysql, mysql + ", made 2026"}:                               true,
		{mysql + ", made 2025", mysql + ", made 2026"}:               false,
		{mysql, mysql + "2, made 2026"}:                              false,
		{"", mysql}:                                                  false,
		{"PostgreSQL 0" + postgres, "PostgreSQL 1" + postgres}:       true,
		{"PostgreSQL 2" + postgres, "PostgreSQL 1" + postgres}:       false,
		{"PostgreSQL 0" + postgres, "PostgreSQL 1" + postgres + "2"}: false,
	} {
		require.Equal(t, want, SameTable(pair[0], pair[1]), pair)
		require.Equal(t, want, SameTable(pair[1], pair[0]), pair)
	}
}

func TestRelate_DoesNotDependOnPrivilegesOnMySQL(t *testing.T) {
	const short, long = "MySQL database shop, table outbox", "MySQL database shop, table outbox, made 2026"
	bound := &Origin{Server: "a", Addresses: "primary"}
	for name, c := range map[string]struct {
		bound   *Origin
		address string
		differs bool
		want    Relation
	}{
		"bound without an origin":    {nil, "primary", false, Same},
		"failover with deleted rows": {bound, "primary", false, Successor},
		"a copy":                     {bound, "staging", false, Copy},
		"other events":               {bound, "primary", true, Another},
	} {
		for _, tables := range [][2]string{{short, long}, {long, short}, {short, short}, {long, long}} {
			site := SiteOf(tables[1], &Site{Server: fixedServer{Origin{Server: "b"}, c.differs}, Address: c.address,
				History: func(context.Context, Witness) (History, error) { return Lacks, nil }})
			_, err := site.Refresh(t.Context())
			require.NoError(t, err)
			relation, err := site.Relate(t.Context(), Binding{Table: tables[0], Origin: c.bound})
			require.NoError(t, err)
			require.Equal(t, c.want, relation, "%s: %q", name, tables)
		}
	}
}
