package credential

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWithheldByDefault(t *testing.T) {
	for name := range strings.FieldsSeq(`x-auth-token access_token api_key apikey x-amz-security-token X-API-KEY refreshToken X_SESSION_TOKEN
		api.token bearer_token HTTP_AUTHORIZATION x-forwarded-authorization sessionCookie Cookies db_passwd x-amz-credential credentials
		X-Jwt bearer aws_access_key SecretKey private-key pass_word _api_key_`) {
		assert.True(t, Withheld(nil, nil, name), name)
		assert.False(t, Withheld(nil, []string{name}, name), name)
		assert.Equal(t, "***", Display(nil, name, []byte("v")), name)
	}
	for name := range strings.FieldsSeq(`x-page-token nextPageToken continuation_token token auth x-auth authentication author authorization-id
		Idempotency-Key partition_key api-key-id access_token_expires accepts-cookies secretary traceparent key - 令牌`) {
		assert.False(t, Withheld(nil, nil, name), name)
	}
	for _, name := range []string{"x-page-token", "x-auth", "Authentication"} {
		assert.True(t, Withheld(Patterns, nil, name), name)
	}
}
