package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/reload"
)

// Reload is Reveal with current values for the ssl.* and sasl.* properties that came from kafka_properties_file or a
// _FILE variable. It adds no properties, and fails if one has disappeared, as from a half-written file.
func (p Properties) Reload() (map[string]string, error) { return p.reread(isCredential) }

// Current is Reload for the brokers' and the schema registry's credentials. While a file is missing or incomplete, it
// returns the last valid values.
func (p Properties) Current() map[string]string {
	current := p.Reveal()
	for name, wanted := range map[string]func(string) bool{"Kafka credentials": isCredential, "schema registry credentials": isRegistryProperty} {
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(p)), func(name string) bool { return !wanted(name) })
		var key []string
		for _, name := range names {
			key = append(key, name, p[name].Reveal(), p[name].file)
			if file := p[name].properties; file != nil {
				key = append(key, file.path)
			}
		}
		values, err := reload.Shared[map[string]string](name, key...).Get(func(map[string]string) (map[string]string, error) { return p.reread(wanted) })
		if err != nil {
			continue
		}
		for _, name := range names {
			current[name] = values[name]
		}
	}
	return current
}

func (p Properties) reread(wanted func(name string) bool) (map[string]string, error) {
	current := p.Reveal()
	var values map[string]string // read once, so that a user and its password match
	for _, name := range slices.Sorted(maps.Keys(p)) {
		var err error
		switch source := p[name]; {
		case !wanted(name):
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
			if strings.HasSuffix(name, hostCheck) { // a file cut off after "=" must not disable the check
				continue
			}
			if current[name], err = source.properties.resolve(values, name); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			if current[name] == "" && isRegistryProperty(name) { // The brokers' properties are parsed, which catches this.
				return nil, fmt.Errorf("%s no longer sets %s", source.properties.path, name)
			}
		}
	}
	return current, nil
}

// Reloadable reports whether Reload has any file to read.
func (p Properties) Reloadable() bool {
	for name, source := range p {
		if isCredential(name) && (source.file != "" || source.properties != nil) {
			return true
		}
	}
	return false
}

func isCredential(name string) bool {
	return strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.")
}
