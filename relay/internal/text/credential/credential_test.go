package credential

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCredentialNames(t *testing.T) {
	for _, name := range strings.Fields("Authorization Proxy-Authorization HTTP_COOKIE Set-Cookie token accessToken X-API-KEY client_secret") {
		require.True(t, Is(name), name)
	}
	for _, name := range append(strings.Fields("traceparent author authorization_id token_count Idempotency-Key cap-kafka-key 令牌"), "") {
		require.False(t, Is(name), name)
	}
}

func TestWildcards(t *testing.T) {
	for pattern, want := range map[string]bool{"X-A-B": true, "x-*": true, "*-b": true, "*-a-*": true, "*": true, "*x-a-b*": true,
		"x-*-b": true, "X*A*B": true, "x-?-b": true, "*-*-*": true, "x**b": true, "x-*-c": false, "x-a-*-b": false, "x-??-b": false,
		"x-a": false, "a-b": false, "a*": false, "*a": false, "*x-a-bc*": false, "x-a-bc": false, "": false} {
		require.Equal(t, want, Match([]string{pattern}, "x-a-b"), pattern)
	}
}
