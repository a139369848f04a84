package kafkaauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// OAuth fetches tokens with the client credentials grant.
type OAuth struct {
	URL, Scope, Audience string
	GrantType            string // Some servers have their own name for client_credentials.
	Client               func() (id, secret string)
	TLS                  func() (*tls.Config, error) // called for each request

	tokens cache[string]
}

// Token returns the shared token.
func (o *OAuth) Token(ctx context.Context) (string, error) {
	token, err := o.tokens.get(ctx, o.fetch)
	if err != nil {
		return "", &Error{Source: "OAuth server", Err: err, Fix: "check sasl.oauthbearer.token.endpoint.url and the client id, secret and scope\n" +
			"if the server has a private CA, set ssl.truststore.location inside sasl.jaas.config"}
	}
	return token, nil
}

// Rejected discards the token after a broker has refused it.
func (o *OAuth) Rejected() { o.tokens.current.Store(nil) }

func (o *OAuth) fetch(ctx context.Context) (string, time.Duration, error) {
	form := url.Values{"grant_type": {cmp.Or(o.GrantType, "client_credentials")}}
	if o.Audience != "" {
		form.Set("audience", o.Audience)
	}
	if o.Scope != "" {
		form.Set("scope", o.Scope)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, o.URL, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	req.SetBasicAuth(o.Client())
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if transport.TLSClientConfig, err = o.TLS(); err != nil {
		return "", 0, err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return "", 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode/100 != 2 {
		return "", 0, fmt.Errorf("the token request returned %s", resp.Status) // the body may repeat the secret
	}
	var body struct {
		AccessToken string          `json:"access_token"`
		ExpiresIn   json.RawMessage `json:"expires_in"` // some servers quote it
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&body); err != nil || body.AccessToken == "" {
		return "", 0, errors.New("the response has no access_token")
	}
	lifetime, err := time.ParseDuration(strings.Trim(string(body.ExpiresIn), `"`) + "s")
	if err != nil {
		lifetime = claimedLifetime(body.AccessToken)
	}
	return body.AccessToken, lifetime, nil
}

// claimedLifetime reads the exp claim of a JWT. Any other token is kept for a minute.
func claimedLifetime(token string) time.Duration {
	if parts := strings.Split(token, "."); len(parts) == 3 {
		var claims struct{ Exp float64 }
		if payload, err := base64.RawURLEncoding.DecodeString(parts[1]); err == nil && json.Unmarshal(payload, &claims) == nil && claims.Exp > 0 {
			return time.Until(time.Unix(int64(claims.Exp), 0))
		}
	}
	return time.Minute
}
