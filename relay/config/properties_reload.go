package config

import (
	"fmt"
	"strings"
)

// Reload is Reveal with current values for the ssl.* and sasl.* properties that came from kafka_properties_file or a
// _FILE variable. It adds no properties, and fails if one has disappeared, as from a half-written file.
func (p Properties) Reload() (map[string]string, error) {
	current := p.Reveal()
	var values map[string]string // read once, so that a user and its password match
	for _, name := range sortedKeys(p) {
		var err error
		switch source := p[name]; {
		case !strings.HasPrefix(name, "ssl.") && !strings.HasPrefix(name, "sasl."):
		case source.file != "":
			value, reason := readSecret(source.file)
			if reason != "" {
				return nil, fmt.Errorf("%s %s", source.file, reason)
			}
			current[name] = withoutLineEnd(value)
		case source.properties != nil:
			if values == nil {
				if values, _, err = readProperties(source.properties.path); err != nil {
					return nil, fmt.Errorf("%s %w", source.properties.path, err)
				}
			}
			if _, found := values[name]; !found {
				return nil, fmt.Errorf("%s no longer sets %s", source.properties.path, name)
			}
			if name == hostCheck { // a file cut off after "=" must not disable the check
				continue
			}
			if current[name], err = source.properties.resolve(values, name); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return current, nil
}
