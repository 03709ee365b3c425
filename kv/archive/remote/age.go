package remote

import (
	"bytes"
	"crypto/fips140"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

// maxRecipients limits the keys to which each file is encrypted.
const maxRecipients = 16

var errStrictFIPS = errors.New("GODEBUG=fips140=only forbids the algorithms of an encrypted archive: " +
	"use fips140=on, or an archive that only its storage encrypts")

// Encrypt returns the Encrypt and KeyID options of an archive for up to 16 age public keys. Any one
// of their private keys decrypts the archive. Without recipients, it returns nil and "": no encryption.
func Encrypt(recipients ...string) (encrypt func(plain []byte) ([]byte, error), keyID string, err error) {
	if len(recipients) == 0 {
		return nil, "", nil
	}
	if fips140.Enforced() {
		return nil, "", errStrictFIPS
	}
	var cleaned []string
	for i, recipient := range recipients { // each may be the content of a file
		normal, err := textfile.Normalize([]byte(recipient))
		if err != nil {
			return nil, "", fmt.Errorf("recipient %d: %w", i+1, err)
		}
		cleaned = append(cleaned, string(normal))
	}
	encrypt, err = encryptTo(cleaned)
	if err != nil {
		return nil, "", err
	}
	return encrypt, keyIDOf(cleaned), nil
}

func encryptTo(recipients []string) (func([]byte) ([]byte, error), error) {
	if len(recipients) > maxRecipients {
		return nil, fmt.Errorf("expected at most %d recipients, found %d", maxRecipients, len(recipients))
	}
	var keys []age.Recipient
	for i, recipient := range recipients {
		if isPrivateKey(recipient) {
			return nil, fmt.Errorf("recipient %d is a private key, expected the public key: age-keygen -y prints it", i+1)
		}
		//lint:ignore SA1019 Its successor refuses X25519 keys, and so would stop the backups that use them.
		parsed, err := age.ParseRecipients(strings.NewReader(recipient))
		if err != nil || len(parsed) != 1 {
			return nil, fmt.Errorf("recipient %d is not an age public key: expected age1..., as age-keygen prints it", i+1)
		}
		keys = append(keys, parsed[0])
	}
	encrypt := func(plain []byte) ([]byte, error) {
		stored := bytes.NewBuffer(make([]byte, 0, len(plain)+len(plain)>>10+1024))
		w, err := age.Encrypt(stored, keys...)
		if err != nil {
			return nil, err
		}
		_, err = w.Write(plain)
		err = errors.Join(err, w.Close())
		return stored.Bytes(), err
	}
	if _, err := encrypt(nil); err != nil { // age refuses some combinations of keys
		return nil, err
	}
	return encrypt, nil
}

// keyIDOf identifies a set of public keys, whatever their order.
func keyIDOf(recipients []string) string {
	keys := strings.Fields(strings.Join(recipients, " "))
	slices.Sort(keys)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(keys), " ")))
	return fmt.Sprintf("age-%x", sum[:8])
}

// Decrypt returns a function for archive.Options.Decrypt that uses the private keys in a file written
// by age-keygen. The file may hold several keys. Decrypt returns nil if the name is empty.
func Decrypt(identityFile string) (func([]byte) ([]byte, error), error) {
	if identityFile == "" {
		return nil, nil
	}
	if fips140.Enforced() {
		return nil, errStrictFIPS
	}
	if isPrivateKey(identityFile) {
		return nil, errors.New("expected the name of an identity file, found a private key")
	}
	content, err := textfile.Read(identityFile)
	if err != nil {
		return nil, fs.SecretFileError("the identity file", err)
	}
	keys, err := age.ParseIdentities(bytes.NewReader(content))
	if err != nil {
		return nil, fmt.Errorf("%s is not an identity file: expected private keys, one per line, "+
			"as age-keygen writes them", identityFile)
	}
	return func(stored []byte) ([]byte, error) {
		r, err := age.Decrypt(bytes.NewReader(stored), keys...)
		if _, other := errors.AsType[*age.NoIdentityMatchError](err); other {
			return nil, fmt.Errorf("it is encrypted to a key that is not in %s", identityFile)
		} else if err != nil {
			return nil, err
		}
		plain := bytes.NewBuffer(make([]byte, 0, len(stored)+bytes.MinRead))
		if _, err := io.Copy(plain, r); err != nil {
			return nil, err
		}
		return plain.Bytes(), nil
	}, nil
}

func isPrivateKey(s string) bool { return strings.Contains(strings.ToUpper(s), "AGE-SECRET-KEY-") }
