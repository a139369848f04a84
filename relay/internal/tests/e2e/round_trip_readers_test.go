package e2e

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/linkedin/goavro/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/postrider/postrider/inbox/consumer"
)

// anyRegistry configures the real registry, which the full tier starts, or else an in-process one.
func (r *rig) anyRegistry() *sr.Client {
	url := os.Getenv("POSTRIDER_TEST_REGISTRY")
	if url == "" {
		fake := srfake.New()
		r.t.Cleanup(fake.Close)
		url = fake.URL()
	}
	r.set("schema_registry.url", url)
	client, err := sr.NewClient(sr.URLs(url))
	require.NoError(r.t, err)
	return client
}

func (r *rig) register(registry *sr.Client, subject string, schema sr.Schema) int {
	r.t.Helper()
	id, err := registry.RegisterSchema(r.t.Context(), subject, schema, -1, -1)
	require.NoError(r.t, err)
	return id
}

// avroRecord builds a schema from fields written as name:type.
func avroRecord(name string, fields ...string) string {
	var definitions []string
	for _, field := range fields {
		name, definition, _ := strings.Cut(field, ":")
		definitions = append(definitions, fmt.Sprintf(`{"name":%q,"type":%s}`, name, definition))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(definitions, ","))
}

// registerSchemas describes the payload as the service writes it, whatever the field rules are.
func (r *trip) registerSchemas() {
	fields := []string{`orderId:"string"`, `cents:["double","long"]`, `weight:"double"`, `note:"string"`, `card:"string"`,
		`password:["null","string"],"default":null`}
	avro := "[" + avroRecord(tripTypes[0], fields...) + "," + avroRecord(tripTypes[1], fields...) + "," +
		avroRecord(tripTypes[2], append(fields, `reason:"string"`)...) + "]"
	switch r.choice[tripEnvelope] {
	case "json":
		avro = avroRecord("Envelope", `eventId:"string"`, `eventType:"string"`, `aggregateId:"string"`, `occurredAt:"string"`, "payload:"+avro)
	case "eventuate":
		avro = avroRecord("Message", `headers:{"type":"map","values":"string"}`, `payload:"string"`)
	}
	schemas := map[string]sr.Schema{
		"key avro":        {Schema: `{"type":"string"}`},
		"key json-schema": {Type: sr.TypeJSON, Schema: `{"$schema":"http://json-schema.org/draft-07/schema#","allOf":[{"type":"string"}]}`},
		"value avro":      {Schema: avro},
		"value json-schema": {Type: sr.TypeJSON,
			Schema: `{"properties":{"card":{"type":"string"},"payload":{"$ref":"#"},"data":{"$ref":"#"}}}`},
	}
	for part, format := range map[string]string{"key": r.choice[tripKey], "value": r.choice[tripValue]} {
		if schema, ok := schemas[part+" "+format]; ok {
			r.register(r.registry, r.topic+"-"+part, schema)
		}
	}
}

// readIndependently takes each record apart with goavro, encoding/json and the CloudEvents SDK.
func (r *trip) readIndependently() {
	idHeader, typeHeader := "event_id", "event_type"
	if r.choice[tripProfile] == "debezium" {
		idHeader, typeHeader = "id", "eventType"
	}
	records := map[string][]*kgo.Record{}
	for _, record := range r.recordsIn(r.topic) {
		records[header(record, idHeader)] = append(records[header(record, idHeader)], record)
	}
	require.Len(r.t, records, len(r.events))
	for _, e := range r.events {
		require.Len(r.t, records[e.ID], r.copies)
		for _, record := range records[e.ID] {
			require.Equal(r.t, []string{e.Type, "é"}, []string{header(record, typeHeader), header(record, "tenant")})
			require.Equal(r.t, e.AggregateID, string(r.unquote(r.deserialize(r.choice[tripKey], record.Key, e.Type))))
			require.False(r.t, record.Timestamp.Before(e.NotBefore.Truncate(time.Millisecond)), "published before it was due")
			payload := r.payloadOf(record, e.ID, e.Type)
			require.Equal(r.t, r.choice[tripRules] == "clear", bytes.Contains(payload, []byte("SECRET")))
			require.Equal(r.t, r.want[e.ID], r.orderIn(payload, e.ID))
			if r.choice[tripRules] == "clear" && r.choice[tripTable] != "uuid" && r.choice[tripValue] == "raw" {
				require.Equal(r.t, e.Payload, payload, "nothing on the way may respell it")
			}
		}
	}
}

func (r *trip) payloadOf(record *kgo.Record, id, eventType string) []byte {
	format, option, _ := strings.Cut(r.choice[tripValue], ":")
	value := r.deserialize(format, record.Value, eventType)
	if option == "fields" {
		require.Equal(r.t, `"Order"`, string(r.member(value, "aggregate")))
		value = r.member(value, "payload")
	}
	if value = r.unquote(value); value[0] != '{' { // JSON spells the own table's binary column in base64.
		var err error
		value, err = base64.StdEncoding.AppendDecode(nil, value)
		require.NoError(r.t, err)
	}
	if profile := r.choice[tripProfile]; profile != "debezium" {
		require.Equal(r.t, strings.HasSuffix(format, "avro"), header(record, "content-type") == "application/avro")
		if profile != "postrider" {
			e, structured := readCloudEvent(r.t, &kgo.Record{Headers: record.Headers, Value: value})
			require.Equal(r.t, []any{id, eventType, profile == "cloudevents-structured"}, []any{e.ID(), e.Type(), structured})
			return e.Data()
		}
	}
	switch r.choice[tripEnvelope] {
	case "json":
		require.Equal(r.t, id, string(r.unquote(r.member(value, "eventId"))))
		return r.member(value, "payload")
	case "eventuate":
		var headers map[string]string
		require.NoError(r.t, json.Unmarshal(r.member(value, "headers"), &headers))
		require.Equal(r.t, map[string]string{"ID": id, "tenant": "é"}, headers)
		return r.unquote(r.member(value, "payload"))
	}
	return value
}

func (r *trip) orderIn(payload []byte, id string) tripOrder {
	var order struct {
		tripOrder
		RawCard json.RawMessage `json:"card"`
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&order)
	require.NoError(r.t, err)
	if r.keys != nil {
		order.RawCard, err = r.keys.Decrypt(id, r.unquote(order.RawCard))
		require.NoError(r.t, err)
	}
	order.Card = string(r.unquote(order.RawCard))
	return order.tripOrder
}

// deserialize returns a key or value as JSON, or as it is in the formats raw and string.
func (r *trip) deserialize(format string, data []byte, eventType string) []byte {
	switch format {
	case "raw", "string":
		return data
	case "json":
		require.True(r.t, json.Valid(data))
		return data
	case "json-with-schema":
		return r.member(data, "payload")
	}
	id, body, err := new(sr.ConfluentHeader).DecodeID(data)
	require.NoError(r.t, err)
	schema, err := r.registry.SchemaByID(r.t.Context(), id)
	require.NoError(r.t, err)
	if format == "json-schema" || schema.Schema == `"bytes"` { // Confluent's wire format has no length for bytes.
		return body
	}
	codec, err := goavro.NewCodec(schema.Schema)
	require.NoError(r.t, err)
	native, rest, err := codec.NativeFromBinary(body)
	require.NoError(r.t, err)
	require.Empty(r.t, rest)
	text, err := json.Marshal(r.withoutUnions(native, eventType))
	require.NoError(r.t, err)
	return text
}

// withoutUnions removes goavro's wrappers, which are the only maps of one entry here, and checks the event's branch.
func (r *trip) withoutUnions(native any, eventType string) any {
	members, _ := native.(map[string]any)
	for name, member := range members {
		if strings.HasPrefix(name, "Order") {
			require.Equal(r.t, eventType, name, "the branch of the union")
		}
		if members[name] = r.withoutUnions(member, eventType); len(members) == 1 {
			return members[name]
		}
	}
	return native
}

func (r *trip) member(object []byte, name string) []byte {
	var members map[string]json.RawMessage
	require.NoError(r.t, json.Unmarshal(object, &members))
	require.NotNil(r.t, members[name], "member %s", name)
	return members[name]
}

func (r *trip) unquote(value []byte) []byte {
	var text string
	if json.Unmarshal(value, &text) != nil {
		return value
	}
	return []byte(text)
}

// readWithTypedHandlers runs the Go consumer in its most forgiving form. It cannot decode Avro, and must say so.
func (r *trip) readWithTypedHandlers() {
	var mu sync.Mutex
	var handled atomic.Int64
	var handlers []consumer.Registration
	got := map[string]tripOrder{}
	for i, eventType := range tripTypes {
		handlers = append(handlers, consumer.On(eventType, func(_ context.Context, _ *sql.Tx, e consumer.Event, order tripOrder) error {
			mu.Lock()
			defer mu.Unlock()
			assert.Equal(r.t, r.events[i].ID, e.ID)
			assert.NotContains(r.t, got, e.ID, "applied twice")
			got[e.ID] = order
			return nil
		}))
	}
	r.command("schema", "apply", "--only", "inbox")
	r.createTopic(r.name+".dead", 1, nil)
	options := consumer.Options{
		Group: r.name, Topics: []string{r.topic}, DB: r.db, Dialect: dialectOfRig(r.rig), OnFailure: consumer.Skip,
		Kafka: []kgo.Opt{kgo.SeedBrokers(r.brokers), kgo.MetadataMinAge(100 * time.Millisecond)}, Logger: slog.New(slog.DiscardHandler),
		Hooks:   consumer.Hooks{Handled: func(string, string, consumer.Result, time.Duration) { handled.Add(1) }},
		Handler: consumer.TypesOr(consumer.SkipUnknown, handlers...), PayloadColumns: new(strings.HasSuffix(r.choice[tripValue], ":fields")),
	}
	if r.keys != nil {
		options.Decrypt = r.keys.Decrypt
	}
	ctx, stop := context.WithCancel(r.t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- consumer.New(options).Run(ctx) }()
	r.await("the consumer", func() bool { return len(done) > 0 || int(handled.Load()) >= r.copies*len(r.events) })
	stop()
	require.NoError(r.t, <-done)

	causes := map[string]string{}
	for _, letter := range r.recordsIn(r.name + ".dead") {
		causes[header(letter, consumer.HeaderEventID)] = header(letter, consumer.HeaderReason)
	}
	// With connect-avro, a binary column's JSON follows the schema id as it is.
	if !strings.Contains(r.choice[tripValue], "avro") || json.Valid(r.recordsIn(r.topic)[0].Value[5:]) {
		require.Empty(r.t, causes)
		require.Equal(r.t, r.want, got)
		return
	}
	require.Empty(r.t, got)
	for _, e := range r.events {
		require.Contains(r.t, causes[e.ID], "Avro")
	}
}
