package settings

import (
	"cmp"
	"crypto/tls"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/secret"
)

const registryPrefix = "schema.registry."

// RegistryLogin is how to authenticate to a schema registry. It has a user, a token, an OAuth server, or none of them.
type RegistryLogin struct {
	User            string
	Password, Token Secret

	TokenURL, ClientID, Scope string
	ClientSecret              Secret

	Cluster, IdentityPool string // Confluent Cloud wants them with a token.

	Source string // It names the properties that gave the login, for remedies.
}

// registrySources lists the supported values of the two properties that choose a login.
var registrySources = map[string][]string{
	"basic.auth.credentials.source":  {"URL", "USER_INFO", "SASL_INHERIT"},
	"bearer.auth.credentials.source": {"STATIC_TOKEN", "OAUTHBEARER"},
}

var registryOptions = []string{
	"url", "basic.auth.user.info", "bearer.auth.token", "bearer.auth.issuer.endpoint.url", "bearer.auth.client.id",
	"bearer.auth.client.secret", "bearer.auth.scope", "bearer.auth.logical.cluster", "bearer.auth.identity.pool.id",
}

// registryNotice says why a property of the registry's client has no effect, or returns "" if it has one.
// Java accepts each with the prefix schema.registry. too.
func registryNotice(name, value string) string {
	name = strings.TrimPrefix(name, registryPrefix)
	sources, isSource := registrySources[name]
	switch {
	case isSource && !slices.Contains(sources, strings.ToUpper(value)):
		return "has no effect: only " + strings.Join(sources, ", ") + " are supported; set schema_registry.user or schema_registry.token instead"
	case isSource, slices.Contains(registryOptions, name), strings.HasPrefix(name, "ssl.") && propertiesByName[name].Kind == Applied:
		return ""
	}
	return "has no effect: the relay loads no serializers or plugins; the record section chooses formats"
}

// ParseRegistryLogin reads the basic.auth.* and bearer.auth.* properties. Without a credentials.source, it uses
// whichever credentials are there.
func ParseRegistryLogin(props map[string]string) (l RegistryLogin) {
	get := func(name string) string { return strings.TrimSpace(cmp.Or(props[name], props[registryPrefix+name])) }
	basic, bearer := strings.ToUpper(get("basic.auth.credentials.source")), strings.ToUpper(get("bearer.auth.credentials.source"))
	if bearer == "" {
		if login := basicLogin(basic, get); login.User != "" {
			return login
		}
	}
	l.Cluster, l.IdentityPool = get("bearer.auth.logical.cluster"), get("bearer.auth.identity.pool.id")
	if bearer == "" || bearer == "STATIC_TOKEN" {
		l.Token = secret.New(get("bearer.auth.token"))
	}
	if bearer == "OAUTHBEARER" || bearer == "" && l.Token.Empty() {
		l.TokenURL, l.Scope = get("bearer.auth.issuer.endpoint.url"), get("bearer.auth.scope")
		l.ClientID, l.ClientSecret = get("bearer.auth.client.id"), secret.New(get("bearer.auth.client.secret"))
	}
	if l.TokenURL != "" {
		l.Source = "bearer.auth.client.id and bearer.auth.scope"
	} else if !l.Token.Empty() {
		l.Source = "bearer.auth.token"
	}
	return l
}

func basicLogin(source string, get func(name string) string) RegistryLogin {
	switch info := get("basic.auth.user.info"); {
	case source == "SASL_INHERIT":
		s := saslSettings{username: get("sasl.username"), password: secret.New(get("sasl.password"))}
		_ = s.readJAAS(get("sasl.jaas.config")) // Parse reports an invalid one.
		return RegistryLogin{User: s.username, Password: s.password, Source: "the SASL credentials"}
	case source == "USER_INFO", source == "" && info != "":
		user, password, _ := strings.Cut(info, ":")
		return RegistryLogin{User: user, Password: secret.New(password), Source: "basic.auth.user.info"}
	case source == "URL", source == "":
		first, _, _ := strings.Cut(get(registryPrefix+"url"), ",")
		if u, err := url.Parse(strings.TrimSpace(first)); err == nil {
			password, _ := u.User.Password()
			return RegistryLogin{User: u.User.Username(), Password: secret.New(password), Source: "the credentials of schema.registry.url"}
		}
	}
	return RegistryLogin{}
}

// RegistryTLS reads the schema.registry.ssl.* properties and the stores that they name. Its error is a Problem.
func RegistryTLS(props map[string]string) (*tls.Config, error) {
	options := map[string]Secret{}
	for name, value := range props {
		if name, ok := strings.CutPrefix(name, registryPrefix); ok {
			options[name] = secret.New(value)
		}
	}
	t, problems := nestedTLS(options)
	if len(problems) > 0 {
		problems[0].Thing = registryPrefix + problems[0].Thing
		return nil, problems[0]
	}
	return t.config("")
}

// nestedTLS reads ssl.* options that are for another server than the brokers.
func nestedTLS(options map[string]Secret) (*tlsSettings, diagnosis.List) {
	inner := parser{cfg: defaultConfig()}
	inner.cfg.Protocol = "SSL"
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if _, known := propertiesByName[name]; known && strings.HasPrefix(name, "ssl.") {
			inner.given = map[string]string{name: options[name].Reveal()}
			inner.property(name, inner.given[name])
		}
	}
	inner.finishTLS()
	return &inner.cfg.tls, inner.problems
}
