package main

import (
	"crypto/tls"
	"net/http"
)

// adminClient returns a client for the admin port of a server with a secret. Like a kubelet or Prometheus, it has no
// certificate and verifies none. It sends the token for metrics unless that is empty.
func adminClient(token string) *http.Client {
	return &http.Client{Transport: adminTransport{token}, Timeout: writeClient.Timeout}
}

type adminTransport struct{ token string }

func (a adminTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	request.URL.Scheme = "https"
	if a.token != "" {
		request.Header.Set("Authorization", "Bearer "+a.token)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	return transport.RoundTrip(request)
}
