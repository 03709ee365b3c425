package web

import (
	"errors"
	"net/http"
)

// CertifiedUser returns the common name of the client's certificate. It fails if the client presented no certificate
// from the cluster's certificate authority. Only a verified chain counts: anybody can present a certificate.
func CertifiedUser(r *http.Request) (user string, err error) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", errors.New("expected a client certificate of the cluster's authority, found none")
	}
	return r.TLS.VerifiedChains[0][0].Subject.CommonName, nil
}
