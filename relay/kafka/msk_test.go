package kafka

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// isolateAWS confines the SDK to a made-up credentials file, whose path it returns, and a local STS.
func isolateAWS(t *testing.T, sts http.HandlerFunc) string {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	server := httptest.NewServer(sts)
	t.Cleanup(server.Close)
	path := file(t, "credentials", awsProfile("default", "DEFAULT")+awsProfile("relay", "PROFILE"))
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_CONFIG_FILE", file(t, "config", ""))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", path)
	t.Setenv("AWS_REGION", "eu-west-1")
	return path
}

func awsProfile(name, key string) string {
	return "[" + name + "]\naws_access_key_id=" + key + "\naws_secret_access_key=made-up\n"
}

func mskConfig(t *testing.T, options string) Config {
	return parsed(t, properties("127.0.0.1:1", "security.protocol", "SASL_SSL", "sasl.mechanism", "AWS_MSK_IAM",
		"sasl.jaas.config", "software.amazon.msk.auth.iam.IAMLoginModule required "+options+";",
		"sasl.client.callback.handler.class", "software.amazon.msk.auth.iam.IAMClientCallbackHandler"))
}

func requireSignedBy(t *testing.T, cfg Config, key string) string {
	t.Helper()
	message, err := login(t, cfg)
	require.NoError(t, err)
	require.Regexp(t, `"x-amz-credential":"`+key+`/\d{8}/eu-west-1/kafka-cluster/aws4_request"`, message)
	return message
}

func TestMSK_FollowsTheCredentialChain(t *testing.T) {
	path := isolateAWS(t, http.NotFound)
	cfg := mskConfig(t, "")
	requireSignedBy(t, cfg, "DEFAULT")
	requireSignedBy(t, mskConfig(t, `awsProfileName="relay"`), "PROFILE")
	require.NoError(t, os.WriteFile(path, []byte(awsProfile("default", "ROTATED")), 0o600))
	requireSignedBy(t, cfg, "ROTATED")

	t.Setenv("AWS_REGION", "")
	_, err := login(t, cfg)
	require.Equal(t, "set AWS_REGION", new(Sink).diagnose("", err).Fix)
	_, err = login(t, mskConfig(t, `awsProfileName="missing"`))
	require.Equal(t, "AWS credentials", new(Sink).diagnose("", err).Thing)
}

func TestMSK_AssumesARoleOnce(t *testing.T) {
	const role = "arn:aws:iam::000000000000:role/relay"
	var calls atomic.Int32
	isolateAWS(t, func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		assert.Equal(t, []string{role, "postrider", "shop"}, []string{r.FormValue("RoleArn"), r.FormValue("RoleSessionName"), r.FormValue("ExternalId")})
		assert.Regexp(t, `DEFAULT/\d+/us-west-2/sts`, r.Header.Get("Authorization"))
		_, _ = fmt.Fprintf(w, `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ROLE</AccessKeyId>
			<SecretAccessKey>made-up</SecretAccessKey><SessionToken>session</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleResult></AssumeRoleResponse>`, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	})
	cfg := mskConfig(t, `awsRoleArn="`+role+`" awsRoleExternalId="shop" awsStsRegion="us-west-2"`)
	for range 3 {
		require.Contains(t, requireSignedBy(t, cfg, "ROLE"), `"x-amz-security-token":"session"`)
	}
	require.EqualValues(t, 1, calls.Load())
}

func TestMSK_SignsABearerToken(t *testing.T) {
	isolateAWS(t, http.NotFound)
	message, err := login(t, oauthConfig(t, "sasl.login.callback.handler.class", "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"))
	require.NoError(t, err)
	_, token, _ := strings.Cut(strings.TrimRight(message, "\x01"), "Bearer ")
	signed, err := base64.RawURLEncoding.DecodeString(token)
	require.NoError(t, err)
	require.Regexp(t, `Action=kafka-cluster%3AConnect.*DEFAULT%2F\d+%2Feu-west-1.*Signature=`, string(signed))
}

func TestMSK_AuthenticatesToABroker(t *testing.T) {
	isolateAWS(t, http.NotFound)
	broker := cluster(t)
	broker.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		switch r := request.(type) {
		case *kmsg.SASLHandshakeRequest:
			return r.ResponseKind(), nil, r.Mechanism == "AWS_MSK_IAM"
		case *kmsg.SASLAuthenticateRequest:
			response := &kmsg.SASLAuthenticateResponse{Version: r.Version, SASLAuthBytes: []byte(`{"version":"2020_10_22"}`)}
			if !strings.Contains(string(r.SASLAuthBytes), "DEFAULT/") {
				response.ErrorCode, response.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("Access denied")
			}
			return response, nil, true
		}
		return nil, nil, false
	})
	ping := func(options string) error {
		cfg := mskConfig(t, options)
		cfg.Seeds, cfg.Protocol = broker.ListenAddrs(), "SASL_PLAINTEXT"
		return open(t, cfg, Options{}).Ping(t.Context())
	}
	require.NoError(t, ping(""))
	err := ping(`awsProfileName="relay"`)
	require.ErrorContains(t, err, "Access denied")
	require.ErrorContains(t, err, "kafka-cluster:Connect")
}
