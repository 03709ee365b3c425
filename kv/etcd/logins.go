package etcd

import (
	"maps"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
)

const (
	// extensionStep is the least time by which a login is extended, so that few requests pay for that.
	extensionStep = 10 * time.Second
	// maxExtendedLogins bounds extendedLogins. Further logins expire when their tokens say.
	maxExtendedLogins = 65_536
)

// extendedLogins has the expiry of the logins that were used at this port. As in etcd, other members don't learn
// of it. It replaces only the check of the time: every request still checks the token against the user's password.
type extendedLogins struct {
	mu      sync.RWMutex
	expires map[rpc.Login]time.Time
	pruned  time.Time
}

// useLogin reports whether a login has not expired yet, and extends it if so. Some clients never log in again.
func (s *Server) useLogin(login rpc.Login) bool {
	now := time.Now()
	left := s.logins.expiry(login).Sub(now)
	if left <= 0 {
		return false
	}
	if left <= service.LoginLifetime-extensionStep && s.isGenuine(login) { // Forged tokens must take no space.
		s.logins.extend(login, now)
	}
	return true
}

// isGenuine reports whether a login was issued for its user's current password.
func (s *Server) isGenuine(login rpc.Login) bool {
	login.Pinned = true
	state := s.svc.AccessState()
	return state != nil && userOf(state, rpc.Credentials{Login: &login}) != ""
}

func (l *extendedLogins) expiry(login rpc.Login) time.Time {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if extended, ok := l.expires[login]; ok {
		return extended
	}
	return time.Unix(login.Expires, 0)
}

func (l *extendedLogins) extend(login rpc.Login, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.expires == nil {
		l.expires = map[rpc.Login]time.Time{}
	}
	if now.Sub(l.pruned) >= time.Minute {
		maps.DeleteFunc(l.expires, func(_ rpc.Login, expires time.Time) bool { return !now.Before(expires) })
		l.pruned = now
	}
	if _, known := l.expires[login]; known || len(l.expires) < maxExtendedLogins {
		l.expires[login] = now.Add(service.LoginLifetime)
	}
}
