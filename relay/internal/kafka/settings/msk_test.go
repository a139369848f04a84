package settings

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func mskConfig(t *testing.T, options string) Config {
	return parsed(t, kafkatest.Properties("127.0.0.1:1", "security.protocol", "SASL_SSL", "sasl.mechanism", "AWS_MSK_IAM",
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
	path := kafkatest.IsolateAWS(t, http.NotFound)
	cfg := mskConfig(t, "")
	requireSignedBy(t, cfg, "DEFAULT")
	requireSignedBy(t, mskConfig(t, `awsProfileName="relay"`), "PROFILE")
	require.NoError(t, os.WriteFile(path, []byte(kafkatest.AWSProfile("default", "ROTATED")), 0o600))
	requireSignedBy(t, cfg, "ROTATED")

	t.Setenv("AWS_REGION", "")
	_, err := login(t, cfg)
	require.Equal(t, "set AWS_REGION", credentialsError(t, err).Fix)
	_, err = login(t, mskConfig(t, `awsProfileName="missing"`))
	require.Equal(t, "AWS credentials", credentialsError(t, err).Source)
}

func TestMSK_AssumesARoleOnce(t *testing.T) {
	const role = "arn:aws:iam::000000000000:role/relay"
	var calls atomic.Int32
	kafkatest.IsolateAWS(t, func(w http.ResponseWriter, r *http.Request) {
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
	kafkatest.IsolateAWS(t, http.NotFound)
	message, err := login(t, oauthConfig(t, "sasl.login.callback.handler.class", "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"))
	require.NoError(t, err)
	_, token, _ := strings.Cut(strings.TrimRight(message, "\x01"), "Bearer ")
	signed, err := base64.RawURLEncoding.DecodeString(token)
	require.NoError(t, err)
	require.Regexp(t, `Action=kafka-cluster%3AConnect.*DEFAULT%2F\d+%2Feu-west-1.*Signature=`, string(signed))
}
