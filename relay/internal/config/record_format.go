package config

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/profile"
)

// KeyFormat says how the key is serialized.
type KeyFormat struct {
	Format  string // "raw", "string", "json", "json-with-schema", "connect-avro", "avro" or "json-schema"
	Subject string // template, which may also use ${topic}
	Version int    // of the subject; 0 keeps the one that the topic's keys have
}

// ValueFormat says how the value is built and serialized.
type ValueFormat struct {
	Format  string // as in KeyFormat
	Subject string
	Payload string // "text", "expand" or "expand-with-nulls"
	Bytes   string // "convert" or "keep": whether Format applies to a binary payload
	Fields  []ValueField
	Name    string // template for the name of the schema that holds Fields
}

// ValueField is a column that stands beside the payload in the value.
type ValueField struct {
	Name   string
	Column string
}

// Types says how columns are typed, with the values of Debezium's options for them.
type Types struct {
	Binary  string // binary.handling.mode
	Decimal string // decimal.handling.mode
	Time    string // time.precision.mode
}

// Rename replaces the name of a topic that Match, a regular expression, matches as a whole.
type Rename struct {
	Match string
	To    string // may refer to groups as ${1} or ${name}
}

// SchemaRegistry says where schemas are registered.
type SchemaRegistry struct {
	URL        string // one or more, separated by commas
	User       string
	Password   Secret
	CAFile     string
	CertFile   string
	KeyFile    string
	NewSchemas string // "register" or "refuse"
	Token      Secret // a bearer token, instead of User and Password
}

const (
	formatRaw = "raw"
	// maxPlacements limits the columns that are copied for every event.
	maxPlacements = 1000
	// A short pattern with repeats compiles to a large program, so renames have lower limits.
	maxRenames = 32
	maxPattern = 1024
)

var (
	connectFormats  = []string{formatRaw, "string", "json", "json-with-schema"}
	registryFormats = []string{"connect-avro", "avro", "json-schema"}
	groupReference  = regexp.MustCompile(`\$(?:\{(\w+)\}|(\w+))`)
)

// converts reports whether records depend on column types or on a schema registry.
func (r *Record) converts() bool {
	return slices.ContainsFunc([]string{r.Key.Format, r.Value.Format, r.Headers.Format}, func(f string) bool { return f != formatRaw && f != "" }) ||
		len(r.Headers.Omit) > 0 || len(r.columns()) > 0
}

// notConverted stands in until package encoder has read the columns' types.
func notConverted(*event.Event, *event.Record) *event.Failure {
	return &event.Failure{Class: event.ClassPermanent, Code: "RECORD_NOT_CONVERTED", Text: "the record settings name formats or columns, but the encoder does not apply them"}
}

// placedColumn is a column that the record settings name, and the key that names it.
type placedColumn struct{ path, spec string }

func (r *Record) columns() []placedColumn {
	all := []placedColumn{{"record.partition", r.Partition}, {"record.timestamp", r.Timestamp}, {"record.trace_context", r.TraceContext}}
	for i, h := range r.Headers.Add {
		all = append(all, placedColumn{fmt.Sprintf("record.headers.add[%d].column", i), h.Column})
	}
	for i, f := range r.Value.Fields {
		all = append(all, placedColumn{fmt.Sprintf("record.value.fields[%d].column", i), f.Column})
	}
	return slices.DeleteFunc(all, func(c placedColumn) bool { return c.spec == "" })
}

func (r *Record) extraColumns() string {
	var specs []string
	for _, c := range r.columns() {
		specs = append(specs, c.spec)
	}
	slices.Sort(specs)
	return strings.Join(slices.Compact(specs), ",")
}

// renamer returns nil if no topics are renamed. It follows Connect's RegexRouter, which replaces the first match.
func (r *Record) renamer() func(string) string {
	if len(r.RenameTopics) == 0 {
		return nil
	}
	rules, whole, first := slices.Clone(r.RenameTopics), []*regexp.Regexp{}, []*regexp.Regexp{}
	for _, rule := range rules {
		whole, first = append(whole, regexp.MustCompile("^(?:"+rule.Match+")$")), append(first, regexp.MustCompile(rule.Match))
	}
	return func(topic string) string {
		const tooLong = 250 // for Kafka, and no longer worth expanding
		for i := 0; i < len(rules) && len(topic) < tooLong; i++ {
			if at := first[i].FindStringSubmatchIndex(topic); at != nil && (at[1]-at[0] == len(topic) || whole[i].MatchString(topic)) {
				topic = string(first[i].ExpandString([]byte(topic[:at[0]]), rules[i].To, topic, at)) + topic[at[1]:]
			}
		}
		return topic
	}
}

func (c *checker) formats() {
	r := &c.Record
	if max(len(r.columns()), len(r.Value.Fields)) > maxPlacements || len(r.RenameTopics) > maxRenames {
		c.bad("record", fmt.Sprintf("names more than %d columns or has more than %d entries in rename_topics", maxPlacements, maxRenames), nil)
		return
	}
	c.format("record.key", r.Key.Format, r.Key.Subject)
	if r.Key.Version < 0 {
		c.bad("record.key.version", "is negative", diagnosis.Say("use a version of the key's subject, or 0"))
	}
	c.format("record.value", r.Value.Format, r.Value.Subject)
	c.choice("record.headers.format", r.Headers.Format, connectFormats)
	c.choice("record.types.binary", r.Types.Binary, []string{"bytes", "base64", "base64-url-safe", "hex"})
	c.choice("record.types.decimal", r.Types.Decimal, []string{"precise", "double", "string"})
	c.choice("record.types.time", r.Types.Time, []string{"adaptive", "connect"})
	c.valueFields()
	c.renames()
	for i, name := range r.Headers.Omit {
		c.choice(fmt.Sprintf("record.headers.omit[%d]", i), name, profile.Headers(r.Profile))
	}
	for _, column := range r.columns() {
		if strings.ContainsAny(strings.TrimSuffix(column.spec, "?"), ",?\x00\n\r") || column.spec == "?" || len(column.spec) > maxColumns {
			c.bad(column.path, "is not a column name", diagnosis.Say(`use a name, or "name?" for a column that may be missing`))
		}
	}
	if strings.HasPrefix(r.Profile, "cloudevents") &&
		(r.Headers.Format != formatRaw || len(r.Headers.Omit) > 0 || slices.ContainsFunc(r.Headers.Add, func(h Header) bool { return h.Column != "" })) {
		c.bad("record.profile", "CloudEvents define their own headers", diagnosis.Say("remove record.headers.format, record.headers.omit and headers from columns"))
	}
	if r.Profile == record.ProfileCloudEventsStructured && slices.Contains([]string{"json", "json-with-schema", "connect-avro", "avro"}, r.Value.Format) {
		c.bad("record.value.format", "would encode a structured CloudEvent a second time", diagnosis.Say("remove it, or use record.profile: "+record.ProfileCloudEventsBinary))
	}
	if r.Profile == record.ProfileCloudEventsStructured && len(r.Value.Fields) > 0 {
		c.Notices = append(c.Notices, "record.value.fields: wraps the structured CloudEvent, so CloudEvents SDKs and the Go consumer reject the records; "+
			"remove it, or use record.profile: "+record.ProfileCloudEventsBinary)
	}
	c.schemaRegistry()
}

func (c *checker) format(path, format, subject string) {
	c.choice(path+".format", format, slices.Concat(connectFormats, registryFormats))
	c.template(path+".subject", strings.ReplaceAll(subject, "${topic}", "-"), false)
	switch {
	case subject == "":
		c.bad(path+".subject", "is empty", diagnosis.Say(`use a template such as "${topic}-value"`))
	case slices.Contains(registryFormats, format) && c.SchemaRegistry.URL == "" && !c.offline:
		c.bad(path+".format", format+" needs a schema registry", diagnosis.Say("set schema_registry.url"))
	}
}

func (c *checker) valueFields() {
	v := &c.Record.Value
	c.choice("record.value.payload", v.Payload, []string{"text", "expand", "expand-with-nulls"})
	c.choice("record.value.bytes", v.Bytes, []string{"convert", "keep"})
	c.template("record.value.name", v.Name, false)
	if (v.Payload != "text" || len(v.Fields) > 0) && slices.Contains([]string{formatRaw, "avro", "json-schema"}, v.Format) {
		c.bad("record.value.format", v.Format+" takes the payload as it is", diagnosis.Say("remove record.value.payload and record.value.fields, or use json, json-with-schema or connect-avro"))
	}
	taken := []string{"payload"}
	for i, f := range v.Fields {
		switch path := fmt.Sprintf("record.value.fields[%d]", i); {
		case f.Name == "" || f.Column == "":
			c.bad(path, "needs a name and a column", diagnosis.Say("use {name: eventType, column: type}"))
		case slices.Contains(taken, f.Name):
			c.bad(path+".name", "the value already has the field "+show(f.Name), diagnosis.Say("use another name"))
		}
		taken = append(taken, f.Name)
	}
}

func (c *checker) renames() {
	for i, rule := range c.Record.RenameTopics {
		path := fmt.Sprintf("record.rename_topics[%d]", i)
		if rule.Match == "" || rule.To == "" || len(rule.Match)+len(rule.To) > maxPattern {
			c.bad(path, fmt.Sprintf("needs match and to, of at most %d bytes together", maxPattern), diagnosis.Say(`use {match: "(.*)Event", to: "events.${1}"}`))
			continue
		}
		pattern, err := regexp.Compile(rule.Match)
		if err == nil {
			_, err = regexp.Compile("^(?:" + rule.Match + ")$") // \Q can quote the rest
		}
		if err != nil {
			c.bad(path+".match", fmt.Sprintf("is not a regular expression: %.200q", err), diagnosis.Say("use RE2 syntax, which has no lookaround and no backreferences"))
			continue
		}
		for _, reference := range groupReference.FindAllStringSubmatch(rule.To, -1) {
			name := reference[1] + reference[2]
			if n, err := strconv.Atoi(name); (err != nil || n > pattern.NumSubexp()) && pattern.SubexpIndex(name) < 0 {
				c.bad(path+".to", "match has no group "+show(name), diagnosis.Say("refer to a group as ${1} or ${name}"))
			}
		}
	}
}

func (c *checker) schemaRegistry() {
	s := &c.SchemaRegistry
	c.choice("schema_registry.new_schemas", s.NewSchemas, []string{"register", "refuse"})
	addresses := strings.Fields(strings.ReplaceAll(s.URL, ",", " "))
	if s.URL != "" && len(addresses) == 0 {
		addresses = []string{""}
	}
	for _, address := range addresses {
		switch u, err := url.Parse(address); {
		case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
			c.bad("schema_registry.url", "is not an HTTP or HTTPS URL", diagnosis.Say("use a value such as https://registry:8081"))
		case u.User != nil:
			c.bad("schema_registry.url", "contains credentials", diagnosis.Say("move them to schema_registry.user and schema_registry.password"))
		}
	}
	if s.User == "" && !s.Password.Empty() {
		c.bad("schema_registry.password", "needs schema_registry.user", nil)
	}
	if s.User != "" && !s.Token.Empty() {
		c.bad("schema_registry.token", "conflicts with schema_registry.user", diagnosis.Say("set one of them"))
	}
	if s.CertFile == "" != (s.KeyFile == "") {
		c.bad("schema_registry", "cert_file and key_file must be set together", nil)
	}
}
