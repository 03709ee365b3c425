package rights

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

const (
	// MaxPasswordBytes bounds what a login holds while it waits for a hash.
	MaxPasswordBytes = 4096
	// passwordRounds slows down guessing by an attacker who has a backup. Stored passwords depend
	// on it.
	passwordRounds = 600_000
)

// NewToken returns a random token. Its prefix lets secret scanners find it, and keeps it from
// beginning with a dash.
func NewToken() string {
	var random [32]byte
	_, _ = rand.Read(random[:]) // never fails
	return "lkv_" + base64.RawURLEncoding.EncodeToString(random[:])
}

// SaltOf returns the salt of a password's record.
func SaltOf(t access.Token) []byte {
	if t.Salt == [len(t.Salt)]byte{} {
		return []byte("ledgerkv password of " + t.User)
	}
	return t.Salt[:]
}

// DeriveKey hashes a password, which takes about 100 ms of CPU time.
func DeriveKey(password string, salt []byte) PasswordKey {
	key, err := pbkdf2.Key(sha256.New, password, salt, passwordRounds, sha256.Size)
	if err != nil {
		panic(err) // only for invalid parameters, and these are fixed
	}
	return PasswordKey(key)
}

// PasswordKey is the secret that is derived from a password. The access state has only its Hash.
// docs/internals/format/state.md ("Passwords") specifies both, and the login tokens.
type PasswordKey [sha256.Size]byte

// Token returns the key as a token, which is valid until the password changes.
func (k PasswordKey) Token() string { return hex.EncodeToString(k[:]) }

// Hash returns the hash of Token.
func (k PasswordKey) Hash() access.TokenHash {
	var text [2 * len(k)]byte
	hex.Encode(text[:], k[:])
	return sha256.Sum256(text[:])
}

// LoginToken returns a token that any node accepts until it expires or the password changes.
func (k PasswordKey) LoginToken(user string, expires time.Time) string {
	login := rpc.Login{User: user, Expires: expires.Unix(), Proof: mask(k, k.Hash(), expires.Unix())}
	return login.Token()
}

// mask turns a key into the proof of a login token, and back. Without the stored hash, the holder
// of a token can neither recover the key nor change the expiry.
func mask(value [sha256.Size]byte, stored access.TokenHash, expires int64) [sha256.Size]byte {
	var input [len(stored) + 8]byte
	binary.LittleEndian.PutUint64(input[copy(input[:], stored[:]):], uint64(expires))
	pad := sha256.Sum256(input[:])
	for i := range value {
		value[i] ^= pad[i]
	}
	return value
}

// identifyLogin is Identify for a login token.
func identifyLogin(state *access.State, login *rpc.Login, now time.Time) (*access.Subject, string) {
	if !login.Pinned && now.Unix() >= login.Expires {
		return nil, "the login has expired: log in again"
	}
	if user := state.User(login.User); user != nil {
		for i := range user.Tokens {
			t := &user.Tokens[i]
			if kvop.Expired(*t, now) { // A password of an older version may not be marked as one yet.
				continue
			}
			if hash := PasswordKey(mask(login.Proof, t.Hash, login.Expires)).Hash(); subtle.ConstantTimeCompare(hash[:], t.Hash[:]) == 1 {
				return user, ""
			}
		}
	}
	return nil, "the login is not valid, or the password was changed: log in again"
}
