package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestLoad_ConsoleAccess(t *testing.T) {
	t.Parallel()
	l, problems := load(t, `http: {allowed_hosts: [a.test, "*.b.test"], auth: {proxy: {addresses: [localhost, 10.0.0.0/8]}}}`,
		config.Options{Environ: []string{"POSTRIDER_HTTP_AUTH_VIEWER_TOKEN_FILE=viewers"}})
	require.Empty(t, problems)
	require.Equal(t, "a.test, *.b.test", l.HTTP.AllowedHosts)
	require.Equal(t, "localhost, 10.0.0.0/8", l.HTTP.Auth.Proxy.Addresses)
	require.Equal(t, "viewers", l.HTTP.Auth.ViewerTokenFile)

	for text, want := range map[string]string{
		`http.path_prefix: "/{x}"`:                                     "not a plain URL path",
		`http.path_prefix: /a/../b`:                                    "not a plain URL path",
		`http.path_prefix: https://a.test/b`:                           "not a plain URL path",
		`http.allowed_hosts: "*a.test"`:                                "not a host name",
		`http.auth.proxy.role_header: X-Role`:                          "addresses: is not set",
		`http.auth.proxy.addresses: 0.0.0.0/0`:                         "would trust every client",
		`http.auth.proxy.addresses: proxy`:                             "not an IP address",
		`http.auth.proxy: {addresses: localhost, operators: sre}`:      "role_header: is required",
		`http.auth.proxy: {addresses: localhost, user_header: X User}`: "not a header name",
	} {
		_, problems := load(t, text, config.Options{})
		require.Contains(t, problems, want, text)
	}
}
