package registry

import (
	"crypto/tls"
	"net/http"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/kafkaauth"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/text/reload"
	"github.com/postrider/postrider/relay/internal/text/secret"
)

// login authenticates each request with the credentials that are current then. They come from the schema_registry
// section, or else from the Kafka properties.
type login struct {
	own    config.SchemaRegistry
	shared config.Properties
	oauth  *kafkaauth.OAuth
	next   *reload.Transport
}

func newLogin(cfg *config.Config) (l *login, err error) {
	l = &login{own: cfg.SchemaRegistry, shared: cfg.Kafka}
	if first := l.current(); first.TokenURL != "" {
		l.oauth = &kafkaauth.OAuth{URL: first.TokenURL, Scope: first.Scope, TLS: l.sharedTLS, Client: func() (id, secret string) {
			now := l.current()
			return now.ClientID, now.ClientSecret.Reveal()
		}}
	}
	l.next, err = reload.NewTransport(l.tlsConfig)
	return l, err
}

func (l *login) current() settings.RegistryLogin {
	if l.own.User == "" && l.own.Token.Empty() {
		return settings.ParseRegistryLogin(l.shared.Current())
	}
	const password, token = "basic.auth.password", "bearer.auth.token" //nolint:gosec // These are names, under which Current rereads files.
	now := config.Properties{password: l.own.Password, token: l.own.Token}.Current()
	return settings.RegistryLogin{User: l.own.User, Password: secret.New(now[password]), Token: secret.New(strings.TrimSpace(now[token]))}
}

// deniedHint names the settings that the login in use comes from.
func (l *login) deniedHint() string {
	const access = ", and that login's access to the subject"
	switch source := l.current().Source; {
	case l.own.User != "":
		return "check schema_registry.user, the password in schema_registry.password or POSTRIDER_SCHEMA_REGISTRY_PASSWORD_FILE" + access
	case !l.own.Token.Empty():
		return "check the token in schema_registry.token or POSTRIDER_SCHEMA_REGISTRY_TOKEN_FILE" + access
	case source != "":
		return "check " + source + " in kafka_properties_file or the kafka section" + access
	}
	return "set schema_registry.user and its password, or schema_registry.token"
}

// authorize is not part of RoundTrip, so that a redirect to another host gets no credentials.
func (l *login) authorize(req *http.Request) (err error) {
	now := l.current()
	if now.User != "" {
		req.SetBasicAuth(now.User, now.Password.Reveal())
		return nil
	}
	token := now.Token.Reveal()
	if l.oauth != nil {
		if token, err = l.oauth.Token(req.Context()); err != nil {
			return err
		}
	}
	if token == "" {
		return nil
	}
	req.Header.Set("Authorization", "Bearer "+token)
	for name, value := range map[string]string{"Target-Sr-Cluster": now.Cluster, "Confluent-Identity-Pool-Id": now.IdentityPool} {
		if value != "" {
			req.Header.Set(name, value)
		}
	}
	return nil
}

// RoundTrip keeps a rejected OAuth token from being reused until it expires.
func (l *login) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := l.next.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusUnauthorized && l.oauth != nil {
		l.oauth.Rejected()
	}
	return resp, err
}

func (l *login) sharedTLS() (*tls.Config, error) { return settings.RegistryTLS(l.shared.Current()) }

func (l *login) tlsConfig() (*tls.Config, error) {
	unusable := func(key string, err error) error {
		return diagnosis.Usage.New("schema_registry."+key, err.Error()).Say("name a readable PEM file")
	}
	t, err := l.sharedTLS()
	if problem := diagnosis.As(err); problem != nil {
		return nil, diagnosis.Usage.New("kafka."+problem.Thing, problem.Reason).Then(problem.Fix)
	} else if err != nil {
		return nil, err
	}
	if l.own.CAFile != "" {
		if t.RootCAs, err = reload.Authorities(l.own.CAFile); err != nil {
			return nil, unusable("ca_file", err)
		}
		t.InsecureSkipVerify, t.VerifyConnection = false, nil // A hook from the properties would check other CAs.
	}
	if l.own.CertFile != "" {
		pair, err := reload.KeyPair(l.own.CertFile, l.own.KeyFile)
		if err != nil {
			return nil, unusable("cert_file", err)
		}
		// The hook offers the certificate even if the server does not list its issuer.
		t.Certificates, t.GetClientCertificate = pair, func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair[0], nil }
	}
	return t, nil
}
