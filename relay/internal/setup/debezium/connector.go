// Package debezium translates between Debezium connector configurations and Postrider's. It connects to nothing.
package debezium

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/javaprops"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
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

// Read parses REST JSON, a bare JSON configuration or Java properties. Its errors never quote the input, which may
// hold secrets.
func Read(r io.Reader) (map[string]string, error) {
	text, err := io.ReadAll(io.LimitReader(transform.NewReader(r, unicode.BOMOverride(transform.Nop)), maxFileSize+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFileSize {
		return nil, errors.New("is larger than 1 MiB")
	}
	parse := parseProperties
	if start := bytes.TrimSpace(text); len(start) > 0 && (start[0] == '{' || start[0] == '[') {
		parse = parseJSON
	}
	settings, err := parse(text)
	for key, value := range settings {
		settings[key] = strings.TrimSpace(value) // as Connect does
	}
	return settings, err
}

func parseProperties(text []byte) (map[string]string, error) {
	settings, err := javaprops.Parse(text)
	if err != nil {
		return nil, errors.New("is neither JSON nor Java properties")
	}
	return settings, nil
}

func parseJSON(text []byte) (map[string]string, error) {
	var object map[string]json.RawMessage
	if err := json.Unmarshal(text, &object); err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			line := 1 + bytes.Count(text[:syntax.Offset], []byte("\n"))
			return nil, fmt.Errorf("has invalid JSON on line %d (check for comments, trailing commas and unescaped backslashes)", line)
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
