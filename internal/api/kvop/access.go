package kvop

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// The kinds of access records.
const (
	AccessUser         access.Kind = kvcode.AccessUser
	AccessRole         access.Kind = kvcode.AccessRole
	AccessToken        access.Kind = kvcode.AccessToken
	AccessQuota        access.Kind = kvcode.AccessQuota
	AccessUserQuota    access.Kind = kvcode.AccessUserQuota
	AccessAuthDisabled access.Kind = kvcode.AccessAuthDisabled
)

// LoadAccess returns the state with the given version and records. It is the inverse of State.Records.
func LoadAccess(version uint64, records []access.Change) (*access.State, error) {
	s, _, err := new(access.State).Apply(records)
	if err == nil {
		s.Version = version
	}
	return s, err
}

// Expired reports whether a token has expired at the given time.
func Expired(t access.Token, now time.Time) bool {
	return !t.Expires.IsZero() && !now.Before(t.Expires)
}
