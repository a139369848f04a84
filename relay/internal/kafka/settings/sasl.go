package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/postrider/postrider/relay/internal/kafka/kafkaauth"
)

// saslSettings is what the sasl.* properties say.
type saslSettings struct {
	username   string
	password   Secret
	tokenAuth  bool   // SCRAM with a delegation token
	module     string // the class that sasl.jaas.config names
	token      Secret
	endpoint   string // the OAuth server's URL
	tokenFile  string
	clientID   string
	scope      string
	audience   string
	grantType  string
	urlEncode  bool
	extensions map[string]string

	clientSecret Secret
	options      map[string]Secret // the remaining JAAS options
	iamHandler   bool              // OAUTHBEARER tokens are signed with AWS credentials
	strimzi      bool              // the oauth.* options apply

	// All clients of a Config share these, and so one token.
	oauth *kafkaauth.OAuth
	msk   *kafkaauth.MSK
}

const mechanisms = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM"

func callbackHandler(c *Config, v string) error {
	switch v {
	case "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
		"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
		"software.amazon.msk.auth.iam.IAMClientCallbackHandler":
	case "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler":
		c.sasl.iamHandler = true
	case "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler":
		c.sasl.strimzi = true
	default:
		return errors.New("cannot load Java classes; only Kafka's OAuthBearerLoginCallbackHandler, Strimzi's JaasClientOauthLoginCallbackHandler and the handlers of aws-msk-iam-auth are built in")
	}
	return nil
}

func mechanism(c *Config, v string) error {
	switch strings.ToUpper(v) {
	case "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "AWS_MSK_IAM":
		c.Mechanism = strings.ToUpper(v)
		return nil
	case "GSSAPI":
		return errors.New("GSSAPI (Kerberos) is not supported; use SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER")
	}
	return fmt.Errorf("%q is not one of %s", v, mechanisms)
}

// finishSASL checks that the mechanism has what it needs.
func (p *parser) finishSASL() {
	if !p.cfg.UsesSASL() {
		p.reportUnused("sasl.", "has no effect: security.protocol is "+p.cfg.Protocol+", without SASL")
		p.cfg.Mechanism = ""
		return
	}
	s := &p.cfg.sasl
	switch {
	case p.cfg.Mechanism == "":
		if p.given["sasl.mechanism"] == "" && p.given["sasl.mechanisms"] == "" {
			p.problem("sasl.mechanism", "is required with security.protocol="+p.cfg.Protocol, "set it to "+mechanisms)
		}
	case p.cfg.Mechanism == "AWS_MSK_IAM", p.cfg.Mechanism == "OAUTHBEARER" && s.iamHandler:
		var err error
		if s.msk, err = kafkaauth.NewMSK(func(name string) string { return s.options[name].Reveal() }); err != nil {
			p.problem("sasl.mechanism", err.Error(), "use another mechanism, or build without the tag")
		}
	case p.cfg.Mechanism == "OAUTHBEARER":
		p.finishOAuth()
	case s.username == "" && p.given["sasl.jaas.config"] == "":
		p.problem("sasl.username", "is required with sasl.mechanism="+p.cfg.Mechanism, "set sasl.username and sasl.password, or sasl.jaas.config")
	case s.password.Empty() && p.given["sasl.jaas.config"] == "":
		p.problem("sasl.password", "is required with sasl.username", "")
	}
	want := map[string]string{"PLAIN": "PlainLoginModule", "OAUTHBEARER": "OAuthBearerLoginModule", "AWS_MSK_IAM": "IAMLoginModule"}[p.cfg.Mechanism]
	if want == "" {
		want = "ScramLoginModule"
	}
	if s.module != "" && p.cfg.Mechanism != "" && !strings.HasSuffix(s.module, "."+want) {
		p.problem("sasl.jaas.config", fmt.Sprintf("uses %s, but sasl.mechanism %s requires %s", s.module, p.cfg.Mechanism, want), "")
	}
}

// UsesSASL reports whether security.protocol authenticates with SASL.
func (c *Config) UsesSASL() bool { return strings.HasPrefix(c.Protocol, "SASL_") }

// UsesIAM reports whether the client authenticates with AWS credentials.
func (c *Config) UsesIAM() bool { return c.sasl.msk != nil }

// authenticator uses the credentials that are current at each authentication.
type authenticator struct{ cfg *Config }

func (a authenticator) Name() string { return a.cfg.Mechanism }

func (a authenticator) Authenticate(ctx context.Context, broker string) (sasl.Session, []byte, error) {
	s := &a.cfg.credentials().sasl
	user := scram.Auth{User: s.username, Pass: s.password.Reveal(), IsToken: s.tokenAuth}
	switch a.cfg.Mechanism {
	case "PLAIN":
		return plain.Auth{User: user.User, Pass: user.Pass}.AsMechanism().Authenticate(ctx, broker)
	case "SCRAM-SHA-256":
		return user.AsSha256Mechanism().Authenticate(ctx, broker)
	case "SCRAM-SHA-512":
		return user.AsSha512Mechanism().Authenticate(ctx, broker)
	case "AWS_MSK_IAM":
		return s.msk.Authenticate(ctx, broker)
	}
	return s.authenticateBearer(ctx, broker)
}

// Principal is what brokers call this client in their ACLs, as far as the properties tell.
func (c *Config) Principal() string {
	c = c.credentials()
	switch {
	case c.sasl.msk != nil:
		return "User:" + cmp.Or(c.sasl.options["awsRoleArn"].Reveal(), "<the IAM identity>")
	case c.UsesSASL() && c.Mechanism == "OAUTHBEARER":
		if c.sasl.clientID != "" {
			return "User:" + c.sasl.clientID
		}
		return "User:<the token's subject>"
	case c.UsesSASL():
		return "User:" + c.sasl.username
	case c.UsesTLS():
		if certs, _ := c.tls.certificates(); len(certs) > 0 && certs[0].Leaf != nil {
			return "User:" + certs[0].Leaf.Subject.String()
		}
	}
	return Anonymous
}

// Anonymous is the Principal of a client without credentials.
const Anonymous = "User:ANONYMOUS"
