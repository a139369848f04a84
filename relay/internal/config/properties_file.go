package config

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/envref"
	"github.com/postrider/postrider/relay/internal/text/javaprops"
)

const hostCheck = "ssl.endpoint.identification.algorithm" // the one property whose empty value means something

// maxPlaceholders bounds the files that one properties file can have read.
const maxPlaceholders = 100

// alternatives are properties that set the same thing. One in the kafka section overrides all of them in the file.
var alternatives = [][]string{
	{"sasl.mechanism", "sasl.mechanisms"},
	{"compression.type", "compression.codec"},
	{"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"},
	{"sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"},
	{"ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.location", "ssl.ca.pem"},
	{"ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem"},
	{"ssl.keystore.location", "ssl.keystore.certificate.chain", "ssl.certificate.location", "ssl.certificate.pem"},
}

func (p Properties) overrides(name string) bool {
	has := func(name string) bool { return !p[name].Empty() }
	if _, set := p[name]; set || has("sasl.jaas.config") && (name == "sasl.username" || name == "sasl.password") {
		return true
	}
	return slices.ContainsFunc(alternatives, func(names []string) bool {
		return slices.Contains(names, name) && slices.ContainsFunc(names, has)
	})
}

// propertiesFile is a client.properties and the environment that its placeholders refer to.
type propertiesFile struct {
	path    string
	environ []string
}

// mergeKafkaFile adds the properties of kafka_properties_file that no other source has set.
func (l *Loaded) mergeKafkaFile(d *decoder) {
	if l.KafkaPropertiesFile == "" {
		return
	}
	values, text, err := readProperties(l.KafkaPropertiesFile)
	if err != nil {
		const key = "kafka_properties_file"
		d.problems = append(d.problems, ProblemAt(l.Origin(key), key, "the file "+err.Error(), nil))
		return
	}
	file := &propertiesFile{environ: d.environ}
	file.path, _ = filepath.Abs(l.KafkaPropertiesFile)
	section, lines := l.Kafka, keyLines(text)
	l.Kafka = Properties{}
	maps.Copy(l.Kafka, section)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		key := join("kafka", showKey(name))
		origin := Origin{Source: l.KafkaPropertiesFile, Line: lines[name], Column: 1, rank: rankProperties}
		switch {
		case section.overrides(name):
		case strings.HasPrefix(name, "config.providers"):
		case name == "username" || name == "password":
			d.problems = append(d.problems, ProblemAt(origin, key, "is outside sasl.jaas.config",
				diagnosis.Say(`end the previous line with \ and no space after it`)))
		case strings.ContainsFunc(name, func(r rune) bool { return lookalikes[r] != "" }):
			d.problems = append(d.problems, ProblemAt(origin, "", "a key contains an invisible or typographic character", diagnosis.Say("retype the line as plain ASCII")))
		case !propertyKey.MatchString(name): // may be part of a secret, so it is not shown
			l.Notices = append(l.Notices, origin.String()+": not a Kafka client property, ignored")
		case name == "group.instance.id" || name == "group.protocol" || name == "transactional.id":
			l.Notices = append(l.Notices, fmt.Sprintf("%s: %s: ignored here, because it belongs to the application that shares this file", origin, name))
		default:
			value, err := file.resolve(values, name)
			if err != nil {
				d.problems = append(d.problems, ProblemAt(origin, key, err.Error(), nil))
			}
			d.warnLiteral(key, &node{origin: origin}, providerReference.ReplaceAllString(values[name], " "))
			secret := NewSecret(value)
			secret.properties = file
			l.Kafka[name], l.Origins[key] = secret, origin
		}
		if l.Kafka[name].Empty() && name != hostCheck {
			delete(l.Kafka, name)
		}
	}
}

func readProperties(path string) (values map[string]string, text string, err error) {
	text, reason := readSmall(path)
	if reason != "" {
		return nil, "", errors.New(reason)
	}
	if strings.ContainsRune(text, 0) {
		return nil, "", errors.New("is not text; save it as UTF-8")
	}
	values, err = javaprops.Parse([]byte(text))
	placeholders := 0
	for _, value := range values {
		placeholders += len(providerReference.FindAllStringIndex(value, -1))
	}
	if placeholders > maxPlaceholders {
		return nil, "", fmt.Errorf("has more than %d placeholders", maxPlaceholders)
	}
	return values, text, err
}

var (
	propertyKey       = regexp.MustCompile(`^(?:[A-Za-z][\w-]{0,23}(?:\.[\w-]{1,24})+|[a-z]{1,12})$`)
	leadingKey        = regexp.MustCompile(`^\s*([^\s=:]*)`)
	providerReference = regexp.MustCompile(`\$\{(\w+):(?:([^}]*):)?([^}:]+)\}`)
)

// keyLines finds the line of each key, which the parser does not report.
func keyLines(text string) map[string]int {
	lines := map[string]int{}
	for i, line := range strings.Split(text, "\n") {
		lines[leadingKey.FindStringSubmatch(line)[1]] = i + 1
	}
	return lines
}

// resolve returns a value with the placeholders of Kafka's built-in config providers replaced. Like Java, it trims
// every value and leaves the placeholders of undeclared providers alone, except that env needs no declaration.
func (f *propertiesFile) resolve(values map[string]string, name string) (value string, err error) {
	value = providerReference.ReplaceAllStringFunc(values[name], func(reference string) string {
		m := providerReference.FindStringSubmatch(reference)
		class := strings.TrimSpace(values["config.providers."+m[1]+".class"])
		if class == "" && m[1] != "env" {
			return reference
		}
		found, failure := f.lookUp(class, m[2], m[3])
		if failure != nil {
			err = failure
		}
		return found
	})
	if err == nil && javaprops.Garbled(value) {
		err = errors.New(javaprops.NotUTF8)
	}
	return strings.TrimSpace(value), err
}

func (f *propertiesFile) lookUp(class, path, key string) (string, error) {
	switch class[strings.LastIndex(class, ".")+1:] {
	case "", "EnvVarConfigProvider":
		if path != "" {
			return "", errors.New("${env:NAME} takes no default in a properties file")
		}
		if value := withoutLineEnd(envref.Lookup(f.environ, key)); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("environment variable %q is unset or empty", key)
	case "DirectoryConfigProvider":
		value, reason := readSecret(filepath.Join(path, key))
		if reason != "" {
			return "", fmt.Errorf("%q %s", filepath.Join(path, key), reason)
		}
		return withoutLineEnd(value), nil
	case "FileConfigProvider":
		values, _, err := readProperties(path)
		if err != nil {
			return "", fmt.Errorf("%q %w", path, err)
		}
		if values[key] == "" {
			return "", fmt.Errorf("%q does not set %q", path, key)
		}
		return values[key], nil
	}
	return "", fmt.Errorf("cannot load the Java class %q; use FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider", class)
}
