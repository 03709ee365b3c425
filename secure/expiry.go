package secure

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// findIssuer sets issuer. If several authorities have the same key, as after a renewal, it chooses
// the one that expires last.
func (m *material) findIssuer() {
	for _, a := range m.authorities {
		for _, c := range m.own {
			if (m.issuer == nil || a.NotAfter.After(m.issuer.NotAfter)) && c.CheckSignatureFrom(a) == nil {
				m.issuer = a
			}
		}
	}
}

// Expires returns the earliest expiry time among this identity's certificate, its intermediate
// certificates, and the authority in Options.CA that issued them. It returns the zero time if the
// identity has no certificate, or gets its certificate from a callback in Options.Config.
func (i *Identity) Expires() time.Time {
	m := i.current()
	if m.issuer != nil && m.issuer.NotAfter.Before(m.expires) {
		return m.issuer.NotAfter
	}
	return m.expires
}

// maxWarningPeriod is the longest time before its expiry for which Warnings reports a certificate.
const maxWarningPeriod = 30 * 24 * time.Hour

// warningPeriod is the last fifth of a certificate's lifetime. Automatic renewal usually happens when a
// third is left, so a warning means that it has failed.
func warningPeriod(c *x509.Certificate) time.Duration {
	return min(c.NotAfter.Sub(c.NotBefore)/5, maxWarningPeriod)
}

// Warnings describes what an operator has to fix: files that could not be reloaded, an expired
// revocation list, the revocation of this identity's own certificate, and certificates that expire
// soon. The expiry check covers this identity's own certificates and the authorities in Options.CA.
// An authority that has already expired is reported only if it issued this identity's certificate,
// because others may no longer be in use. A certificate expires soon if it is in the last fifth of its
// lifetime and has at most 30 days left. A nil Identity has no warnings.
func (i *Identity) Warnings() []string {
	if i == nil {
		return nil
	}
	warnings := i.ending(warningPeriod)
	m := i.current()
	i.mu.Lock()
	failure, crlFailure, revoked := i.failure, i.crlFailure, i.revoked
	i.mu.Unlock()
	addf := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	if failure != nil {
		addf("the node can't reload its certificate, and keeps the previous one: %v", failure)
	}
	if crlFailure != nil {
		addf("the node can't reload its revocation list, and keeps the previous one: %v", crlFailure)
	}
	if revoked != nil && !revoked.nextUpdate.IsZero() && time.Now().After(revoked.nextUpdate) {
		addf("the revocation list %s expired on %s; it still applies, but may lack newer revocations: replace it",
			i.opts.CRL, revoked.nextUpdate.UTC().Format(time.DateOnly))
	}
	if len(m.own) > 0 && lacksUsages(m.own[0]) {
		addf("%s has no extended key usage, so a client's certificate without one can pass as a node's: "+
			"give all nodes certificates with serverAuth and clientAuth at the same time", i.opts.source())
	}
	if err := revoked.check(m, m.own); err != nil {
		addf("%v, so peers refuse this node: replace %s", err, i.opts.source())
	}
	return warnings
}

// ending returns warnings about the certificates that have expired, or expire within their period.
func (i *Identity) ending(period func(*x509.Certificate) time.Duration) (warnings []string) {
	m := i.current()
	now := time.Now()
	due := func(c *x509.Certificate) bool { return c.NotAfter.Sub(now) <= period(c) }
	switch left := m.expires.Sub(now); {
	case !slices.ContainsFunc(m.own, due):
	case left <= 0:
		warnings = append(warnings, fmt.Sprintf(
			"the node has a certificate that has expired, so peers and clients reject it: replace %s", i.opts.source()))
	default:
		warnings = append(warnings, fmt.Sprintf(
			"the node has a certificate that expires in %s: replace %s", roughly(left), i.opts.source()))
	}
	for _, a := range m.authorities {
		if left := a.NotAfter.Sub(now); left > 0 && due(a) {
			warnings = append(warnings, fmt.Sprintf("the authority %q in %s expires in %s, and its certificates "+
				"will then be rejected: replace it and any that are still in use",
				a.Subject.CommonName, i.opts.CA, roughly(left)))
		} else if left <= 0 && a == m.issuer {
			warnings = append(warnings, fmt.Sprintf("the authority %q in %s has expired, so its certificates "+
				"are rejected: replace it and them", a.Subject.CommonName, i.opts.CA))
		}
	}
	return warnings
}

// roughly formats d in the largest unit of which it has at least two.
func roughly(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	}
	return "less than 2 minutes"
}
