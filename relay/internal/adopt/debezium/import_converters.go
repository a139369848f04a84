package debezium

import (
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const (
	jsonConverter   = "org.apache.kafka.connect.json.JsonConverter"
	headerConverter = "org.apache.kafka.connect.storage.SimpleHeaderConverter"
	confluentAvro   = "io.confluent.connect.avro.AvroConverter"
	confluentJSON   = "io.confluent.connect.json.JsonSchemaConverter"
	apicurioAvro    = "io.apicurio.registry.utils.converter.AvroConverter"
)

var (
	byteConverters = []string{binaryConverter, "io.debezium.converters.ByteBufferConverter", "io.debezium.converters.ByteArrayConverter",
		"org.apache.kafka.connect.converters.ByteArrayConverter"}
	// harmlessForRegistry matches the options of a registry's converter that do not change what it writes.
	harmlessForRegistry = regexp.MustCompile(`^(schemas\.(enable|cache\..*)|max\.schemas\.per\.subject|connect\.meta\.data|enhanced\.avro\.schema\.support|` +
		`normalize\.schemas|apicurio\.registry\.(check-period-ms|retry-.*|auto-register\.if-exists))$`)
	apicurioAPI = regexp.MustCompile(`/apis/registry/v([23])/?$`)
)

// converter is the translation of a key, value or header converter.
type converter struct {
	format     string
	keepsBytes bool
	registry   *registrySettings
}

type registrySettings struct {
	key, url, user string
	password       bool
	register       bool
}

// converterClass returns the class and options in effect. Connect takes both from one place: it ignores a connector's
// options for a converter that the connector inherits.
func (m *importer) converterClass(key string) (class string, options map[string]string) {
	class, options = m.choice(key), m.takeAll(key+".")
	if class != "" {
		return class, options
	}
	if len(options) > 0 {
		m.note(key, "its options are ignored, as Connect does, because the connector does not name the converter")
	}
	return m.known(key, m.Worker[key]), under(m.Worker, key+".")
}

func (m *importer) headerFormat() string {
	const key = "header.converter"
	class, options := m.converterClass(key)
	switch {
	case class == "" && m.Worker == nil:
		m.note(key, "assumed to be Connect's default, SimpleHeaderConverter")
	case class == "" || isClass(class, headerConverter):
	case isClass(class, stringConverter), isClass(class, jsonConverter):
		return m.translate(key, class, options).format
	default:
		m.note(key, differs+class+" is not supported; headers are written as text")
	}
	return "string"
}

func (m *importer) converter(part string) converter {
	key := part + ".converter"
	class, options := m.converterClass(key)
	if class == "" {
		class = jsonConverter
		m.note(key, differs+"unless the worker has Kafka's stock setting, which was assumed: JsonConverter with schemas; to be sure, import with --connect-worker FILE")
	}
	c := m.translate(key, class, options)
	if c.keepsBytes && part == "key" && c.format != "string" {
		m.note(key, differs+"if the key column is binary, it is converted too")
	}
	return c
}

func (m *importer) translate(key, class string, options map[string]string) converter {
	option := func(name string) string { return strings.ToLower(m.known(key+"."+name, options[name])) }
	switch {
	case isClass(class, stringConverter):
		for _, name := range slices.Sorted(maps.Keys(options)) {
			if strings.HasSuffix(name, "encoding") && strings.ReplaceAll(option(name), "-", "") != "utf8" {
				m.note(key+"."+name, differs+"text is always written as UTF-8")
			}
		}
	case isClass(class, jsonConverter):
		if format := option("decimal.format"); format != "" && format != "base64" {
			m.note(key+".decimal.format", differs+"decimal columns are written as base64; see record.types.decimal")
		}
		if option("schemas.enable") == "false" {
			return converter{format: "json"}
		}
		return converter{format: "json-with-schema"}
	case slices.ContainsFunc(byteConverters, func(known string) bool { return isClass(class, known) }):
		const delegate = "delegate.converter.type"
		if inner := m.known(key+"."+delegate, options[delegate]); inner != "" && !strings.HasSuffix(key, delegate) {
			c := m.translate(key+"."+delegate, inner, under(options, delegate+"."))
			c.keepsBytes = c.format != "string"
			return c
		}
	case class == confluentAvro:
		m.note(key, "follows Confluent's converter but was not tested against it; check with postrider compare")
		return converter{format: "connect-avro", registry: m.confluent(key, options)}
	case class == apicurioAvro:
		return converter{format: "connect-avro", registry: m.apicurio(key, options)}
	case class == confluentJSON:
		m.note(key, differs+"the payload is published as it is, under the subject's latest schema; no schema is derived or registered")
		return converter{format: "json-schema", registry: m.confluent(key, options)}
	default:
		m.note(key, differs+class+" is not supported; the column is written as text, and keys may move to other partitions")
	}
	return converter{format: "string"}
}

// registryOptions consumes the options of one converter.
type registryOptions struct {
	*importer
	key     string
	options map[string]string
}

func (o registryOptions) take(name string) string {
	defer delete(o.options, name)
	return o.options[name]
}

func (o registryOptions) flag(name string, fallback bool) bool {
	if value := o.known(o.key+"."+name, o.take(name)); value != "" {
		return strings.EqualFold(value, "true")
	}
	return fallback
}

// finish marks the options that are left.
func (o registryOptions) finish() {
	for _, name := range slices.Sorted(maps.Keys(o.options)) {
		switch key := o.key + "." + name; {
		case !settingName.MatchString(key), harmlessForRegistry.MatchString(name):
		case strings.HasSuffix(name, "subject.name.strategy") && strings.HasSuffix(o.options[name], ".TopicNameStrategy"):
		case strings.Contains(name, "ssl."), strings.Contains(name, "auth."):
			o.note(key, "not copied; see the schema_registry section")
		default:
			o.note(key, differs+"not translated, and not known to be harmless")
		}
	}
}

func (m *importer) confluent(key string, options map[string]string) *registrySettings {
	o := registryOptions{m, key, options}
	defer o.finish()
	r := &registrySettings{key: key + ".schema.registry.url", url: o.take("schema.registry.url"), register: o.flag("auto.register.schemas", true)}
	o.take("basic.auth.credentials.source")
	if info := cmp.Or(o.take("basic.auth.user.info"), o.take("schema.registry.basic.auth.user.info")); info != "" {
		r.password, r.user = true, "${unknown}"
		if user, _, found := strings.Cut(info, ":"); found && !strings.Contains(user, "${") {
			r.user = user
		}
	}
	if o.flag("use.latest.version", false) {
		m.note(key+".use.latest.version", differs+"the schema is chosen by the payload's shape; for the latest, use the format avro")
	}
	return r
}

func (m *importer) apicurio(key string, options map[string]string) *registrySettings {
	const prefix = "apicurio.registry."
	o := registryOptions{m, key, options}
	defer o.finish()
	r := &registrySettings{key: key + "." + prefix + "url", url: o.take(prefix + "url"), register: o.flag(prefix+"auto-register", false),
		user: o.take("apicurio.auth.username"), password: o.take("apicurio.auth.password") != ""}
	if version := apicurioAPI.FindStringSubmatch(r.url); version != nil {
		r.url = strings.TrimSuffix(r.url, version[0]) + "/apis/ccompat/" + map[string]string{"2": "v6", "3": "v7"}[version[1]]
	} else {
		m.note(r.key, "schema_registry.url must be the registry's Confluent API, such as /apis/ccompat/v7")
	}
	shortIDs := strings.Contains(o.take(prefix+"id-handler"), "4Byte")
	shortIDs = o.flag(prefix+"as-confluent", false) || shortIDs
	if inHeaders, id := o.flag(prefix+"headers.enabled", true), o.take(prefix+"use-id"); inHeaders || !shortIDs || id != "contentId" {
		m.note(key, differs+"records have Confluent's wire format, which Apicurio writes only with as-confluent=true, headers.enabled=false and use-id=contentId")
	}
	if o.flag(prefix+"find-latest", false) && !r.register {
		m.note(key+"."+prefix+"find-latest", differs+"the schema is chosen by the payload's shape; for the latest, use the format avro")
	}
	return r
}

// registry writes the schema_registry section, of which there is one for keys and values.
func (m *importer) registry(key, value *registrySettings) {
	r := cmp.Or(value, key)
	if r == nil {
		return
	}
	if key != nil && key.url != r.url {
		m.note(key.key, differs+"keys use the same registry as values")
	}
	addresses := list(r.url)
	for i, address := range addresses {
		if strings.Contains(address, "@") { // credentials
			addresses[i], r.password, r.user = "${unknown}", true, "${unknown}"
			if u, err := url.Parse(address); err == nil && u.User != nil {
				r.user, u.User = u.User.Username(), nil
				addresses[i] = u.String()
			}
		}
	}
	m.line("schema_registry:\n  url: %q", m.carry("schema.registry.url", cmp.Or(strings.Join(addresses, ","), "${unknown}")))
	m.optional("  user", m.carry("schema.registry.user", r.user))
	if r.password {
		m.note("schema_registry.password", "not copied; set POSTRIDER_SCHEMA_REGISTRY_PASSWORD or POSTRIDER_SCHEMA_REGISTRY_PASSWORD_FILE")
	}
	if !r.register {
		m.line("  new_schemas: refuse")
	}
}
