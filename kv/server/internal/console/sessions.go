package console

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

const (
	sessionLifetime = 8 * time.Hour
	// A sign-in beyond these limits ends the oldest session of its user, or of the node.
	maxUserSessions = 16
	maxSessions     = 4096
)

// sessions are the viewers who have signed in at this node. Browsers send a cookie to every port of
// a host, so it holds a random ID that is valid only for these pages, and never the token.
type sessions struct {
	// cookie is the cookie's name, which differs between nodes because they may share a host.
	cookie string

	mu   sync.Mutex
	byID map[[sha256.Size]byte]signIn
}

type signIn struct {
	user    string
	who     rpc.Credentials
	expires time.Time
}

func newSessions(cluster, node string) *sessions {
	hash := sha256.Sum256([]byte(cluster + "/" + node))
	return &sessions{cookie: fmt.Sprintf("ledgerkv-admin-%x", hash[:4]), byID: map[[sha256.Size]byte]signIn{}}
}

// idOf returns the hash of a request's cookie.
func (s *sessions) idOf(r *http.Request) (id [sha256.Size]byte) {
	if cookie, err := r.Cookie(s.cookie); err == nil {
		id = sha256.Sum256([]byte(cookie.Value))
	}
	return id
}

// find returns the credentials of a request's session. They may have been revoked.
func (s *sessions) find(r *http.Request) (_ rpc.Credentials, found bool) {
	id := s.idOf(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	session := s.byID[id]
	return session.who, time.Now().Before(session.expires)
}

// start begins a session in place of the request's.
func (s *sessions) start(w http.ResponseWriter, r *http.Request, user string, who rpc.Credentials) {
	value, now := rand.Text(), time.Now()
	s.setCookie(w, r, value, 0)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, s.idOf(r))
	maps.DeleteFunc(s.byID, func(_ [sha256.Size]byte, x signIn) bool { return !now.Before(x.expires) })
	s.evictOldest(maxUserSessions, func(x signIn) bool { return x.user == user })
	s.evictOldest(maxSessions, func(signIn) bool { return true })
	s.byID[sha256.Sum256([]byte(value))] = signIn{user, who, now.Add(sessionLifetime)}
}

// evictOldest ends the oldest of the matching sessions if there are limit of them. REQUIRES: mu.
func (s *sessions) evictOldest(limit int, matches func(signIn) bool) {
	var oldest [sha256.Size]byte
	n := 0
	for id, x := range s.byID {
		if matches(x) {
			if n++; n == 1 || x.expires.Before(s.byID[oldest].expires) {
				oldest = id
			}
		}
	}
	if n >= limit {
		delete(s.byID, oldest)
	}
}

// end ends a request's session.
func (s *sessions) end(w http.ResponseWriter, r *http.Request) {
	s.setCookie(w, r, "", -1)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, s.idOf(r))
}

func (s *sessions) setCookie(w http.ResponseWriter, r *http.Request, value string, maxAge int) {
	http.SetCookie(w, &http.Cookie{Name: s.cookie, Value: value, Path: "/", MaxAge: maxAge,
		HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteLaxMode})
}
