package e2e

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	routerOption  = "transforms.outbox."
	jsonConverter = "org.apache.kafka.connect.json.JsonConverter"
)

// typedColumn is a column's definition and one value, for PostgreSQL and for MySQL.
type typedColumn struct{ name, postgres, mysql, postgresValue, mysqlValue string }

var typedColumns = []typedColumn{
	{"c_int", "int", "int", "5", "5"},
	{"c_small", "smallint DEFAULT 3", "smallint DEFAULT 3", "-7", "-7"},
	{"c_big", "bigint", "bigint unsigned", "9007199254740993", "9007199254740993"},
	{"c_flag", "boolean", "tinyint", "true", "1"},
	{"c_money", "numeric(5,2)", "decimal(5,2)", "-1.5", "-1.5"},
	{"c_double", "float8", "double", "1e7", "0.0001"},
	{"c_date", "date", "date", "'2024-01-02'", "'2024-01-02'"},
	{"c_time", "timestamp", "datetime(6)", "'2024-01-02 03:04:05.678901'", "'2024-01-02 03:04:05.678901'"},
	{"c_millis", "timestamp(3)", "datetime", "'2024-01-02 03:04:05.678'", "'2024-01-02 03:04:05'"},
	{"c_zoned", "timestamptz DEFAULT now()", "timestamp(3) NULL", "'2024-01-02 03:04:05.678+05:30'", "'2024-01-02 03:04:05.670'"},
	{"c_bytes", "bytea", "varbinary(9)", `'\x01ff'`, "x'01ff'"},
	{"c_json", "jsonb", "json", `'{"a":1}'`, `'{"a":1}'`},
	{"c_char", "char(4)", "char(4)", "'k'", "'k'"},
	{"c_text", "varchar(9) DEFAULT 'it''s'", "varchar(9) DEFAULT 'it''s'", `'\é🚀'`, `'\\é🚀'`},
	{"c_id", "uuid DEFAULT gen_random_uuid()", "enum('a','b')", "'0198c0de-0000-7000-8000-000000000001'", "'b'"},
	{"c_part", "int", "int", "1", "1"},
}

// awkwardPayloads are those that do not stop a connector that expands them.
var awkwardPayloads = []string{
	`{"a":null,"b":[],"c":1.50,"d":1e7,"e":{},"f":0.0001,"g":"\u00e9\/<\u001f🚀","h":2147483648,"i":true,"j":-0.0}`,
	`{"items":[{"sku":"a","n":1},{"sku":"b","n":null}],"same":[{"a":1},null,{"a":2}],"deep":{"x":{"y":[[1],[2,3],[]]}},"z":["a",null]}`,
	`{"a":1,"b":2,"a":"x"} trailing`, `{"mixed":[1,2.5]}`, `{"nulls":[null]}`, `{"a":`, ` {"a":1}`, `[]`, `"text"`, `7`, ``, " \t",
}

func placeAll(place string) string {
	var entries []string
	for _, c := range typedColumns {
		entries = append(entries, c.name+":"+place)
	}
	return strings.Join(entries, ",")
}

// converterCase is a connector and its table. Types are PostgreSQL's and MySQL's, separated by "|" if they differ.
type converterCase struct {
	settings         map[string]string
	id, key, payload string
	keys, payloads   []string // SQL literals and texts; the defaults are awkward ones
}

func converters(key, value string, more map[string]string) map[string]string {
	settings := map[string]string{"value.converter.delegate.converter.type": ""}
	for part, format := range map[string]string{"key.converter": key, "value.converter": value} {
		settings[part] = "org.apache.kafka.connect.storage.StringConverter"
		if format != "string" {
			settings[part], settings[part+".schemas.enable"] = jsonConverter, fmt.Sprint(format == "schemas")
		}
	}
	maps.Copy(settings, more)
	return settings
}

func (r *rig) forServer(alternatives, fallback string) string {
	if alternatives == "" {
		alternatives = fallback
	}
	postgres, mysql, differ := strings.Cut(alternatives, "|")
	if differ && !r.isPostgres() {
		return mysql
	}
	return postgres
}

// publishWithConnector runs a case's connector, imports it and writes its events. It returns their number.
func (r *rig) publishWithConnector(c converterCase) int {
	columns, values, nulls := "", "", ""
	for _, col := range typedColumns {
		columns += ", " + col.name + " " + r.forServer(col.postgres+"|"+col.mysql, "")
		values, nulls = values+", "+r.forServer(col.postgresValue+"|"+col.mysqlValue, ""), nulls+", NULL"
	}
	r.exec(fmt.Sprintf("CREATE TABLE outboxevent (id %s PRIMARY KEY, aggregatetype varchar(255) NOT NULL, aggregateid %s, type varchar(255), payload %s%s)%s",
		r.forServer(c.id, "uuid|char(36)"), r.forServer(c.key, "varchar(255)"), r.forServer(c.payload, "text"), columns,
		r.forServer("| CHARACTER SET utf8mb4", ""))) // some builds of MySQL default to utf8mb3
	r.set("outbox.preset", "debezium")
	r.keepOldRecords()
	r.startConnector(c.settings)
	r.adoptConnector()
	keys, payloads := c.keys, c.payloads
	if keys == nil {
		keys = []string{"'k'", "NULL", "'ключ \"1\"'", "''"}
	}
	if payloads == nil {
		payloads = awkwardPayloads
	}
	n := 2 * (len(payloads) + 1)
	for i := range n {
		var payload any
		if i/2 < len(payloads) {
			payload = payloads[i/2]
		}
		id := "'" + eventRouterID(i) + "'"
		if c.id != "" {
			id = r.forServer(`'\x0198c0de0000700080000000000000%02x'|x'0198c0de0000700080000000000000%02x'`, "")
			id = fmt.Sprintf(id, i)
		}
		r.exec(fmt.Sprintf("INSERT INTO outboxevent VALUES (%s, '%s', %s, %s, %s%s)", id, r.routedBy(), keys[i%len(keys)],
			[]string{"'Paid'", "NULL"}[i%2], r.forServer("$1|?", ""), []string{values, nulls}[i%2]), payload)
		if i%3 == 0 { // the others are compared from the table too
			r.exec("DELETE FROM outboxevent WHERE id = " + id)
		}
	}
	return n
}

func TestDebeziumConvertersMatch(t *testing.T) {
	t.Parallel()
	const expand, placement = routerOption + "table.expand.json.payload", routerOption + "table.fields.additional.placement"
	const transforms = "org.apache.kafka.connect.transforms."
	type settings = map[string]string
	documents := []string{`{"b": 1.5e-5, "a": [1.5, 2.25], "s": "é🚀"}`, `{"n": {"m": null}}`}
	for name, c := range map[string]converterCase{
		"headers": {id: "bytea|binary(16)", key: "char(4) DEFAULT 'none'", keys: []string{"'k'", "NULL"}, payloads: []string{"a"},
			settings: converters("string", "string", settings{placement: placeAll("header") + ",id:header,type:header:eventType,absent:header",
				routerOption + "table.field.additional.missing": "ignore", routerOption + "table.field.event.timestamp": "c_time"})},
		"quoted": {settings: converters("json", "json", settings{placement: placeAll("header"), "header.converter": jsonConverter, "header.converter.schemas.enable": "false"})},
		"expanded": {key: "bigint", keys: []string{"7", "NULL", "-1"},
			settings: converters("json", "json", settings{expand: "true", routerOption + "route.tombstone.on.empty.payload": "true"})},
		"expanded with schemas": {key: "varchar(9) NOT NULL DEFAULT 'z'", keys: []string{"'k'"},
			settings: converters("schemas", "schemas", settings{expand: "true", routerOption + "table.json.payload.null.behavior": "optional_bytes"})},
		"expanded to text": {settings: converters("string", "string", settings{expand: "true"}), payloads: append([]string{"[1]", `{"a":[{"n":1},{"n":2.5}]}`}, awkwardPayloads...)},
		"envelope": {payload: "jsonb|json", payloads: documents,
			settings: converters("schemas", "schemas", settings{placement: placeAll("envelope") + ",type:envelope:t,c_part:partition"})},
		"modes": {payload: "jsonb|json", payloads: documents, settings: converters("string", "json", settings{expand: "true", placement: placeAll("envelope") + "," + placeAll("header"),
			"binary.handling.mode": "hex", "decimal.handling.mode": "double", "time.precision.mode": "connect"})},
		"binary with a delegate": {payload: "bytea|blob", payloads: []string{"ab", "", " "}, settings: settings{routerOption + "route.tombstone.on.empty.payload": "true",
			"value.converter.delegate.converter.type": jsonConverter, "value.converter.delegate.converter.type.schemas.enable": "false"}},
		"transforms": {payloads: []string{"a"}, settings: converters("string", "string", settings{placement: "type:header:a,id:header:eventId,c_int:header:b",
			routerOption + "route.topic.regex": "(?<first>.)(.*)", routerOption + "route.topic.replacement": "t.${first}$2",
			"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "1",
			"transforms": "outbox,rename,miss,drop,insert", "transforms.rename.type": transforms + "RegexRouter", "transforms.rename.regex": `t\.(.*)`,
			"transforms.rename.replacement": "e2e_$1", "transforms.miss.type": transforms + "RegexRouter", "transforms.miss.regex": "e2e", "transforms.miss.replacement": "x",
			"transforms.drop.type": transforms + "DropHeaders", "transforms.drop.headers": "id,a",
			"transforms.insert.type": transforms + "InsertHeader", "transforms.insert.header": "a", "transforms.insert.value.literal": "application/json"})},
	} {
		t.Run(name, func(t *testing.T) {
			eachConnector(t, func(t *testing.T, r *rig) {
				r.requireSameAsConnector(r.publishWithConnector(c))
				r.table = "outboxevent"
				stdout, stderr, _ := r.run("verify")
				require.Regexp(t, fmt.Sprintf(`(?m)^%d checked, 0 missing, %[1]d duplicated, 0 altered, 0 out of order`, r.count("TRUE")), stdout, stderr)
			})
		})
	}
}

func TestDebeziumAvroConverterMatches(t *testing.T) {
	registry := strings.Replace(address(t, "registry"), "/ccompat/v6", "/registry/v2", 1)
	settings := converters("string", "string", map[string]string{routerOption + "table.expand.json.payload": "true", routerOption + "route.tombstone.on.empty.payload": "true"})
	settings["value.converter"] = "io.apicurio.registry.utils.converter.AvroConverter" // it takes only structs, and so no keys
	for name, value := range map[string]string{"url": registry, "auto-register": "true", "as-confluent": "true", "headers.enabled": "false", "use-id": "contentId"} {
		settings["value.converter.apicurio.registry."+name] = value
	}
	var registering sync.Mutex // the registry fails one of two requests that add the same schema at once
	eachConnector(t, func(_ *testing.T, r *rig) {
		registering.Lock()
		defer registering.Unlock()
		r.requireSameAsConnector(r.publishWithConnector(converterCase{settings: settings,
			payloads: []string{`{"a":1}`, `{"a":2,"b":{"c":[1.5,null]},"d":[{"e":"é"},{"e":null}],"f":true,"g":2147483648}`, `{"a":3}`}}))
	})
}

func TestVerifyAcceptsTheConnectorsRecords(t *testing.T) {
	eachConnector(t, func(t *testing.T, r *rig) {
		r.eventRouterTable("text")
		r.startConnector(map[string]string{"extended.headers.enabled": "true"})
		r.adoptConnector()
		for n := 2; n <= 20; n += 2 { // their ids are not in order
			require.NoError(t, r.eventRouterWrite(n, "'k'", "'{}'"))
		}
		r.awaitConnector("the connector's records", func() bool { return len(r.records()) == 10 })
		require.NotEmpty(t, header(r.records()[0], "__debezium.context.runId"))
		require.Contains(t, r.ok("compare"), "10 identical")
		r.ok("source", "reset", "--yes", "--no-snapshot")
		require.Contains(t, r.ok("verify"), "10 checked, 0 missing, 0 duplicated, 0 altered, 0 out of order")
	})
}

func TestCompareShowsTheFirstDifference(t *testing.T) {
	eachConnector(t, func(t *testing.T, r *rig) {
		n := r.publishWithConnector(converterCase{settings: converters("json", "json", nil), keys: []string{"'k'"}, payloads: []string{"a"}})
		r.awaitConnector("the connector's records", func() bool { return len(r.records()) >= n })
		stdout, _, code := r.run("compare", "--set", "record.key.format=string")
		require.Equal(t, 3, code)
		require.Regexp(t, "(?s)differs in +key, at byte 0.*published +`\"k\"`.*Postrider +`k`.*0 identical, 4 different", stdout)
		stdout, _, code = r.run("compare", "--set", "topic="+r.name+"_other")
		require.Equal(t, 3, code)
		require.Contains(t, stdout, "_other holds none of its events")
		require.Len(t, r.records(), n)
	})
}
