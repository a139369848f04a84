package config

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

const registryURL = "schema.registry.url"

// isRegistryProperty recognizes the settings of Confluent's schema registry client.
func isRegistryProperty(name string) bool {
	return strings.HasPrefix(name, "schema.registry.") || strings.HasPrefix(name, "basic.auth.") || strings.HasPrefix(name, "bearer.auth.")
}

// inheritRegistry takes schema_registry.url from the Kafka properties, and removes those of the registry's properties
// that must not apply. The registry's client reads the rest.
func (l *Loaded) inheritRegistry() {
	s, shared := &l.SchemaRegistry, l.Kafka[registryURL].Reveal()
	address, valid := withoutUsers(shared)
	own, _ := withoutUsers(s.URL)
	explicit := s.URL != ""
	if !explicit && valid {
		s.URL, l.Origins["schema_registry.url"] = address, l.Origin(join("kafka", registryURL))
	}
	used := slices.Contains(registryFormats, l.Record.Key.Format) || slices.Contains(registryFormats, l.Record.Value.Format)
	for _, name := range slices.Sorted(maps.Keys(l.Kafka)) {
		var why string
		switch tls := strings.HasPrefix(name, "schema.registry.ssl."); {
		case !isRegistryProperty(name):
		case explicit && (tls || shared != "" && address != own): // Another registry must not get these credentials.
			why = "schema_registry.url is set"
		case name == registryURL && !valid:
			why = "it is not an HTTP or HTTPS URL"
		case tls && !used: // The stores may exist only where the application runs.
			why = "no record format uses the registry"
		case strings.HasPrefix(name, "schema.registry.ssl.truststore.") && s.CAFile != "":
			why = "schema_registry.ca_file is set"
		case strings.HasPrefix(name, "schema.registry.ssl.keystore.") && s.CertFile != "":
			why = "schema_registry.cert_file is set"
		case strings.Contains(name, ".auth.") && (s.User != "" || !s.Token.Empty()):
			why = "schema_registry has its own credentials"
		case strings.HasSuffix(name, "basic.auth.user.info") && !l.Kafka[name].Empty() && !strings.Contains(l.Kafka[name].Reveal(), ":"):
			l.Notices = append(l.Notices, "warning: "+l.Origin(join("kafka", showKey(name))).String()+": "+showKey(name)+
				": has no colon, so it is read as a user with an empty password; write USER:PASSWORD")
		}
		if why != "" {
			l.Notices = append(l.Notices, l.Origin(join("kafka", showKey(name))).String()+": "+showKey(name)+": ignored because "+why)
			delete(l.Kafka, name)
		}
	}
}

// withoutUsers returns a list of HTTP URLs without their credentials and final slashes.
func withoutUsers(list string) (_ string, valid bool) {
	addresses := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for i, address := range addresses {
		u, err := url.Parse(address)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return "", false
		}
		u.User = nil
		addresses[i] = strings.TrimRight(u.String(), "/")
	}
	return strings.Join(addresses, ","), len(addresses) > 0
}
