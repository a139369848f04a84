// Package debezium translates between Debezium connector configurations and Postrider's. It connects to nothing.
package debezium

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/smallfile"
	"github.com/postrider/postrider/relay/internal/text/javaprops"
)

const (
	maxFileSize = 1 << 20

	postgresConnector = "io.debezium.connector.postgresql.PostgresConnector"
	mysqlConnector    = "io.debezium.connector.mysql.MySqlConnector"
	mariadbConnector  = "io.debezium.connector.mariadb.MariaDbConnector"
	eventRouter       = "io.debezium.transforms.outbox.EventRouter"
	stringConverter   = "org.apache.kafka.connect.storage.StringConverter"
	binaryConverter   = "io.debezium.converters.BinaryDataConverter"
	routedByValue     = "${routedByValue}"
)

// Connector is a connector as Kafka Connect's REST API takes it.
type Connector struct {
	Name   string            `json:"name"`
	Config map[string]string `json:"config"`
}

// Read parses REST JSON, a bare JSON configuration, Java properties or Strimzi resources. Of several connectors it
// takes the one with the given name. worker is nil unless the file describes one. Errors never quote the input, which
// may hold secrets.
func Read(r io.Reader, name string) (connector, worker map[string]string, err error) {
	text, err := readAll(r)
	bare := withoutComments(text)
	switch {
	case err != nil:
	case strimziKind.Match(text):
		connector, worker, err = parseStrimzi(text, name)
	case bytes.HasPrefix(bytes.TrimSpace(bare), []byte("{")), bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")):
		connector, err = parseJSON(bare)
	default:
		if connector, err = parseProperties(text); connector["connector.class"] == "" && bytes.Contains(bare, []byte(`"connector.class"`)) {
			err = errors.New("has text around its JSON, or lacks the opening brace")
		}
	}
	return trimmed(connector), trimmed(worker), err
}

// ReadWorker parses a worker's properties, the environment of its container, or its KafkaConnect resource.
func ReadWorker(r io.Reader) (worker map[string]string, err error) {
	text, err := readAll(r)
	if err != nil {
		return nil, err
	}
	if strimziKind.Match(text) {
		resources, err := parseResources(text)
		if worker = strimziWorker(resources, ""); worker == nil && hasTemplate(resources) {
			err = errTemplate
		} else if err == nil && worker == nil {
			err = errors.New("must have exactly one KafkaConnect resource")
		}
		return trimmed(worker), err
	}
	settings, err := parseProperties(text)
	worker = map[string]string{}
	for key, value := range settings {
		if key == strings.ToUpper(key) {
			key, value = strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(key, "CONNECT_")), "_", "."), strings.Trim(value, `"' `)
		}
		worker[key] = value
	}
	if err == nil && (worker["key.converter"] == "" || worker["value.converter"] == "") {
		err = errors.New("does not set key.converter and value.converter")
	}
	return trimmed(worker), err
}

func readAll(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(smallfile.Text(r), maxFileSize+1))
	if len(text) > maxFileSize {
		return nil, errors.New("is larger than 1 MiB")
	}
	return text, err
}

// trimmed removes the space around values, as Connect does.
func trimmed(settings map[string]string) map[string]string {
	for key, value := range settings {
		settings[key] = strings.TrimSpace(value)
	}
	return settings
}

func parseProperties(text []byte) (map[string]string, error) {
	settings, err := javaprops.Parse(text)
	if err != nil {
		return nil, errors.New("is neither JSON nor Java properties")
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if javaprops.Garbled(settings[name]) {
			return settings, fmt.Errorf("has a value for %q that %s", name, javaprops.NotUTF8)
		}
	}
	return settings, nil
}

var stringOrComment = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"|(?://|#)[^\r\n]*|/\*(?s:.*?)\*/`)

// withoutComments removes the comments that people add to JSON. Line numbers stay the same.
func withoutComments(text []byte) []byte {
	return stringOrComment.ReplaceAllFunc(text, func(match []byte) []byte {
		if match[0] == '"' {
			return match
		}
		return append([]byte(" "), bytes.Repeat([]byte("\n"), bytes.Count(match, []byte("\n")))...)
	})
}

func parseJSON(text []byte) (map[string]string, error) {
	var object map[string]json.RawMessage
	if err := json.Unmarshal(text, &object); err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			line := 1 + bytes.Count(text[:syntax.Offset], []byte("\n"))
			return nil, fmt.Errorf("has invalid JSON on line %d (check for trailing commas and unescaped backslashes)", line)
		}
		return nil, errors.New("must hold one JSON object")
	}
	if inner, ok := object["config"]; ok {
		object = map[string]json.RawMessage{"name": object["name"]}
		if json.Unmarshal(inner, &object) != nil {
			return nil, errors.New(`has a "config" that is not an object`)
		}
	}
	settings := map[string]string{}
	for key, raw := range object {
		var value string
		if json.Unmarshal(raw, &value) != nil {
			value = string(raw) // a number or a boolean
			if strings.ContainsAny(value, "{[") {
				return nil, fmt.Errorf("has an object or a list in %q, where Connect takes a single value", key)
			}
		}
		settings[key] = value
	}
	return settings, nil
}
