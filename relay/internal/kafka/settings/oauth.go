package settings

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/postrider/postrider/relay/internal/kafka/kafkaauth"
	"github.com/postrider/postrider/relay/internal/text/reload"
)

func setEndpoint(c *Config, v string) error {
	u, err := url.Parse(v)
	if err != nil {
		return errors.New("is not a valid URL") // the parser's text would repeat it, user and password included
	}
	switch {
	case u.Scheme == "file" && u.Path+u.Opaque != "":
		c.sasl.tokenFile = cmp.Or(u.Opaque, u.Path)
		if u.Host != "localhost" { // file://dir/token is a relative path
			c.sasl.tokenFile = u.Host + c.sasl.tokenFile
		}
	case (u.Scheme == "https" || u.Scheme == "http") && u.Host != "":
		if u.User != nil {
			return errors.New("must not contain a user or password; set sasl.oauthbearer.client.credentials.client.id and .client.secret")
		}
	default:
		return errors.New("must be file:///path or an http or https URL")
	}
	c.sasl.endpoint = v
	return nil
}

func setExtensions(c *Config, v string) error {
	for pair := range strings.SplitSeq(v, ",") {
		name, value, found := strings.Cut(strings.TrimSpace(pair), "=")
		if !found {
			return errors.New("must be a comma-separated list of name=value")
		}
		c.sasl.setExtension(name, value)
	}
	return nil
}

func (s *saslSettings) setExtension(name, value string) {
	if s.extensions == nil {
		s.extensions = make(map[string]string)
	}
	s.extensions[name] = value
}

func (p *parser) finishOAuth() {
	s := &p.cfg.sasl
	if s.strimzi && !p.translateStrimzi() {
		return
	}
	switch {
	case !s.token.Empty():
	case s.endpoint == "":
		p.problem("sasl.oauthbearer.token.endpoint.url", "is required with sasl.mechanism=OAUTHBEARER", "set it to file:///path or the OAuth server's URL, or set sasl.oauthbearer.token")
	case s.tokenFile != "":
		if _, err := readToken(s.tokenFile); err != nil {
			p.problem("sasl.oauthbearer.token.endpoint.url", err.Error(), "")
		}
	case s.strimzi && (s.clientID == "" || s.clientSecret.Empty()):
		p.problem("sasl.jaas.config", "needs oauth.client.id and oauth.client.secret", "")
	case s.clientID == "" || s.clientSecret.Empty():
		p.problem("sasl.oauthbearer.client.credentials.client.id", "the OAuth client id or secret is missing", "set sasl.oauthbearer.client.credentials.client.id and .client.secret, or clientId and clientSecret in sasl.jaas.config")
	default:
		serverTLS := p.oauthTLS()
		s.oauth = &kafkaauth.OAuth{URL: s.endpoint, Scope: s.scope, Audience: s.audience, GrantType: s.grantType, Client: s.oauthClient,
			TLS: func() (*tls.Config, error) { return serverTLS.config("") }}
	}
}

func (s *saslSettings) oauthClient() (id, secret string) {
	if s.urlEncode {
		return url.QueryEscape(s.clientID), url.QueryEscape(s.clientSecret.Reveal())
	}
	return s.clientID, s.clientSecret.Reveal()
}

// oauthTLS reads the ssl.* options of the JAAS line, which apply to the OAuth server only.
func (p *parser) oauthTLS() *tlsSettings {
	if strings.HasPrefix(p.cfg.sasl.endpoint, "http:") {
		return &tlsSettings{verifyHost: true}
	}
	t, problems := nestedTLS(p.cfg.sasl.options)
	for _, problem := range problems {
		p.problem("sasl.jaas.config", problem.Error(), "")
	}
	return t
}

func (s *saslSettings) bearerToken(ctx context.Context, broker string) (string, error) {
	switch {
	case s.msk != nil:
		return s.msk.Token(ctx, broker)
	case s.oauth != nil:
		return s.oauth.Token(ctx)
	case !s.token.Empty():
		return s.token.Reveal(), nil
	}
	return readToken(s.tokenFile)
}

func readToken(path string) (string, error) {
	token, err := reload.Line(path)
	return strings.TrimSpace(token), err
}

func (s *saslSettings) authenticateBearer(ctx context.Context, broker string) (sasl.Session, []byte, error) {
	token, err := s.bearerToken(ctx, broker)
	if err != nil {
		return nil, nil, err
	}
	session, message, err := oauth.Auth{Token: token, Extensions: s.extensions}.AsMechanism().Authenticate(ctx, broker)
	return bearerSession{session, s.oauth}, message, err
}

// bearerSession keeps a rejected token from being reused until it expires.
type bearerSession struct {
	sasl.Session
	source *kafkaauth.OAuth
}

func (b bearerSession) Challenge(response []byte) (bool, []byte, error) {
	if len(response) > 0 && b.source != nil { // success is an empty response (RFC 7628)
		b.source.Rejected()
	}
	return b.Session.Challenge(response)
}
