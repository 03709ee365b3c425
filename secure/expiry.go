package secure

import (
	"fmt"
	"time"
)

// findIssuer sets issuer. Of several with the same key, as after a renewal, it takes the one that
// ends last.
func (m *material) findIssuer() {
	for _, a := range m.authorities {
		for _, c := range m.own {
			if (m.issuer == nil || a.NotAfter.After(m.issuer.NotAfter)) && c.CheckSignatureFrom(a) == nil {
				m.issuer = a
			}
		}
	}
}

// Expires returns the earliest expiry time of the certificate, its intermediates and its
// certificate authority. It returns the zero time if there is no certificate.
func (i *Identity) Expires() time.Time {
	m := i.current()
	if m.issuer != nil && m.issuer.NotAfter.Before(m.expires) {
		return m.issuer.NotAfter
	}
	return m.expires
}

// Ending describes the certificates that expire within the given time and must be replaced: this
// identity's own and those of its authorities. Other certificates that have already expired are
// omitted, because they may no longer be needed.
func (i *Identity) Ending(within time.Duration) (warnings []string) {
	m := i.current()
	now := time.Now()
	switch left := m.expires.Sub(now); {
	case m.expires.IsZero() || left > within:
	case left <= 0:
		warnings = append(warnings, fmt.Sprintf("the node has a certificate that has expired, so that nobody accepts it: replace %s", i.opts.source()))
	default:
		warnings = append(warnings, fmt.Sprintf("the node has a certificate that expires in %d days: replace %s", days(left), i.opts.source()))
	}
	for _, a := range m.authorities {
		if left := a.NotAfter.Sub(now); left > 0 && left <= within {
			warnings = append(warnings, fmt.Sprintf("the authority %q in %s expires in %d days, and nobody accepts its certificates then: replace those that are left, and it",
				a.Subject.CommonName, i.opts.CA, days(left)))
		} else if left <= 0 && a == m.issuer {
			warnings = append(warnings, fmt.Sprintf("the authority %q in %s has expired, so that nobody accepts its certificates: replace them, and it", a.Subject.CommonName, i.opts.CA))
		}
	}
	return warnings
}

func days(d time.Duration) int { return int(d.Hours() / 24) }
