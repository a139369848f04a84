package settings

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// strimziRefused begins the names of options that choose a grant other than client credentials with a secret.
var strimziRefused = []string{"oauth.refresh.token", "oauth.password.grant.", "oauth.client.assertion"}

// translateStrimzi applies the oauth.* JAAS options of Strimzi's login handler. Kafka's own properties win over them.
func (p *parser) translateStrimzi() (ok bool) {
	s, before := &p.cfg.sasl, len(p.problems)
	option := func(name string) string { return s.options["oauth."+name].Reveal() }
	s.clientID, s.scope = cmp.Or(s.clientID, option("client.id")), cmp.Or(s.scope, option("scope"))
	s.clientSecret, s.audience = cmp.Or(s.clientSecret, s.options["oauth.client.secret"]), option("audience")
	s.grantType = option("client.credentials.grant.type")
	switch {
	case s.endpoint != "" || !s.token.Empty():
	case option("access.token.location") != "":
		s.tokenFile = option("access.token.location")
		s.endpoint = "file:" + s.tokenFile
	case option("access.token") != "":
		s.token = s.options["oauth.access.token"]
	case option("token.endpoint.uri") == "":
		p.problem("sasl.jaas.config", "has no oauth.token.endpoint.uri", "add it, or oauth.access.token.location; Strimzi's OAUTH_* variables are not read")
	default:
		if err := setEndpoint(&p.cfg, option("token.endpoint.uri")); err != nil {
			p.problem("sasl.jaas.config", "oauth.token.endpoint.uri "+err.Error(), "")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.options)) {
		if extension, found := strings.CutPrefix(name, "oauth.sasl.extension."); found {
			s.setExtension(extension, s.options[name].Reveal())
		} else if strings.HasPrefix(name, "oauth.ssl.") {
			s.options[strings.TrimPrefix(name, "oauth.")] = s.options[name]
		}
		for _, prefix := range strimziRefused {
			if strings.HasPrefix(name, prefix) && !s.options[name].Empty() && s.token.Empty() && s.tokenFile == "" {
				p.problem("sasl.jaas.config", strings.TrimSuffix(prefix, ".")+" is not supported", "use oauth.client.secret or oauth.access.token.location")
				return false
			}
		}
	}
	return len(p.problems) == before
}
