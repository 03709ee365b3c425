package acl

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// Permission is a set of operations. The zero value denies all.
type Permission uint8

// The operations.
const (
	Publish Permission = 1 << iota
	Subscribe
)

// String returns the operations as alternatives.
func (p Permission) String() string { return [...]string{"DENY", "PUB", "SUB", "PUB or SUB"}[p] }

// Rules are the accounts and the white list. They are immutable.
type Rules struct {
	white    addresses
	accounts map[string]*Account
	// admin is the first admin account, or nil.
	admin *Account
}

// Account is a client with its permissions. Each check returns an error that says what is missing.
type Account struct {
	credentials Credentials
	// white are the addresses from which the access key needs no signature.
	white                      addresses
	admin                      bool
	defaultTopic, defaultGroup Permission
	topics, groups             map[string]Permission
}

// whiteListed is the account of every client on the global white list.
var whiteListed = &Account{admin: true}

// Authenticate returns the account that sent a request.
func (r *Rules) Authenticate(request *remoting.Command, from netip.Addr) (*Account, error) {
	if r.white.contain(from) {
		return whiteListed, nil
	}
	key := request.Get(accessKeyField)
	if key == "" {
		return nil, errors.New("this broker has aclEnable=true, and the request has no access key")
	}
	account, known := r.accounts[key]
	if !known {
		account = &Account{} // an unknown key takes as long as a wrong signature
	}
	if (account.white.contain(from) || account.credentials.verify(request)) && known {
		return account, nil
	}
	// The key is not quoted: a client that has swapped its two keys would put its secret in the log.
	return nil, errors.New("the access key is unknown, or the signature is wrong")
}

// IsAdmin reports whether two keys are those of an admin account. White lists do not count.
func (r *Rules) IsAdmin(accessKey, secretKey string) bool {
	account, known := r.accounts[accessKey]
	if !known {
		account = &Account{} // an unknown key takes as long as a wrong secret
	}
	given, expected := sha256.Sum256([]byte(secretKey)), sha256.Sum256(account.credentials.secret)
	return hmac.Equal(given[:], expected[:]) && account.admin
}

// ListedBeyondLoopback describes addresses of other machines that a white list admits without a signature. It
// returns "" if there are none.
func (r *Rules) ListedBeyondLoopback() string {
	all := slices.Clone(r.white)
	for _, key := range slices.Sorted(maps.Keys(r.accounts)) {
		all = append(all, r.accounts[key].white...)
	}
	return all.beyondLoopback()
}

// Account returns the account of a client that has been authenticated before, or nil if it is gone.
func (r *Rules) Account(accessKey string, from netip.Addr) *Account {
	if r.white.contain(from) {
		return whiteListed
	}
	return r.accounts[accessKey]
}

// AdminCredentials returns the credentials of the first admin account, or nil.
func (r *Rules) AdminCredentials() *Credentials {
	if r.admin == nil {
		return nil
	}
	return &r.admin.credentials
}

// IsAdmin reports whether the account may do everything.
func (a *Account) IsAdmin() bool { return a.admin }

// String returns the access key.
func (a *Account) String() string { return a.credentials.accessKey }

// CheckTopic requires permission for one of the needed operations on a topic. A retry topic is
// checked as its group.
func (a *Account) CheckTopic(topic string, needed Permission) error {
	if group, ok := strings.CutPrefix(topic, names.RetryPrefix); ok {
		return a.CheckGroup(group)
	}
	return a.check("topic", topic, a.topics, a.defaultTopic, needed)
}

// CheckSharedTopic requires permission to publish to a topic that all clients need. Only an entry
// for that topic can deny it.
func (a *Account) CheckSharedTopic(topic string) error {
	return a.check("topic", topic, a.topics, Publish, Publish)
}

// CheckGroup requires permission to consume as a group.
func (a *Account) CheckGroup(group string) error {
	return a.check("group", group, a.groups, a.defaultGroup, Subscribe)
}

func (a *Account) check(kind, name string, listed map[string]Permission, fallback, needed Permission) error {
	owned, ok := listed[name]
	if !ok {
		owned = fallback
	}
	if a.admin || owned&needed != 0 {
		return nil
	}
	return fmt.Errorf("account %s needs the permission %s for %s %.255q", a, needed, kind, name)
}
