package acl

import (
	"crypto/fips140"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"errors"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

const (
	accessKeyField = "AccessKey"
	signatureField = "Signature"
)

// unsignedFields are the fields that some clients send without signing them. The Go client leaves
// out the token, and Java clients up to 4.9.3 the flag of a query. Neither affects access.
var unsignedFields = []string{"SecurityToken", "_UNIQUE_KEY_QUERY"}

// CheckSignatures fails if signing or verifying a request would panic.
func CheckSignatures() error {
	if fips140.Enforced() {
		return errors.New("RocketMQ's accounts sign with SHA-1, which GODEBUG=fips140=only forbids: use fips140=on")
	}
	return nil
}

// Credentials identify an account.
type Credentials struct {
	accessKey string
	secret    []byte
}

// NewCredentials returns the credentials of an account.
func NewCredentials(accessKey, secretKey string) *Credentials {
	return &Credentials{accessKey, []byte(secretKey)}
}

// String returns only the access key.
func (c Credentials) String() string { return c.accessKey }

// GoString keeps the secret key out of %#v.
func (c Credentials) GoString() string { return c.accessKey }

// Sign adds the access key and the signature to a request that is otherwise complete.
func (c *Credentials) Sign(request *remoting.Command) {
	request.Set(accessKeyField, c.accessKey)
	request.Set(signatureField, string(c.signature(request, signatureField)))
}

// verify reports whether the request was signed with the secret.
func (c *Credentials) verify(request *remoting.Command) bool {
	claimed := []byte(request.Get(signatureField))
	if hmac.Equal(claimed, c.signature(request, signatureField)) {
		return true
	}
	for _, name := range unsignedFields {
		if request.Get(name) != "" && hmac.Equal(claimed, c.signature(request, name)) {
			return true
		}
	}
	return false
}

// signature returns the HMAC-SHA1 of the fields' values, in the order of their names, and of the
// body. It leaves out the signature itself and the field named by omit.
func (c *Credentials) signature(request *remoting.Command, omit string) []byte {
	values := make([]byte, 0, 512)
	for name, value := range request.Sorted() {
		if name != signatureField && name != omit {
			values = append(values, value...)
		}
	}
	mac := hmac.New(sha1.New, c.secret)
	mac.Write(values)
	mac.Write(request.Body)
	return base64.StdEncoding.AppendEncode(nil, mac.Sum(nil))
}

// AccessKey returns the account that a request names. Rules.Authenticate verifies it.
func AccessKey(request *remoting.Command) string { return request.Get(accessKeyField) }
