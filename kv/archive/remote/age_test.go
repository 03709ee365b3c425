package remote

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/stretchr/testify/require"
)

func newIdentity(t *testing.T) *age.HybridIdentity {
	identity, err := age.GenerateHybridIdentity()
	require.NoError(t, err)
	return identity
}

func writeFile(t *testing.T, content string) string {
	name := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(name, []byte(content), 0o600))
	return name
}

// savedOnWindows returns ASCII text in UTF-16, with CR LF and trailing blanks.
func savedOnWindows(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(text, "\n", " \r\n"), ""), "\x00") + "\x00"
}

func TestAnX25519KeyWorksButNotBesideAPostQuantumOne(t *testing.T) {
	//lint:ignore SA1019 Archives have such keys.
	classic, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	encrypt, _, err := Encrypt(classic.Recipient().String())
	require.NoError(t, err)
	stored, err := encrypt([]byte("balance"))
	require.NoError(t, err)
	postQuantum := newIdentity(t)
	decrypt, err := Decrypt(writeFile(t, postQuantum.String()+"\n"+classic.String()))
	require.NoError(t, err)
	plain, err := decrypt(stored)
	require.NoError(t, err)
	require.Equal(t, "balance", string(plain))

	_, _, err = Encrypt(classic.Recipient().String(), postQuantum.Recipient().String())
	require.ErrorContains(t, err, "can't mix post-quantum and classic")
}

func TestEveryRecipientDecrypts(t *testing.T) {
	first, second, other := newIdentity(t), newIdentity(t), newIdentity(t)
	encrypt, _, err := Encrypt(first.Recipient().String(), savedOnWindows(second.Recipient().String()+"\n"))
	require.NoError(t, err)
	plain := bytes.Repeat([]byte("balance=700000 "), 10_000)
	stored, err := encrypt(plain)
	require.NoError(t, err)
	require.NotContains(t, string(stored), "balance")

	for _, file := range []string{
		first.String(), savedOnWindows(first.String() + "\n"),
		"# a comment\r\n" + other.String() + "\r\n" + second.String() + "\r\n",
	} {
		decrypt, err := Decrypt(writeFile(t, file))
		require.NoError(t, err)
		got, err := decrypt(stored)
		require.NoError(t, err)
		require.Equal(t, plain, got)
		_, err = decrypt(stored[:len(stored)-1])
		require.Error(t, err)
	}
	decrypt, err := Decrypt(writeFile(t, other.String()))
	require.NoError(t, err)
	_, err = decrypt(stored)
	require.ErrorContains(t, err, "encrypted to a key that is not in")
}

func TestWrongKeysAreRefusedAndNotQuoted(t *testing.T) {
	identity := newIdentity(t)
	private, public := identity.String(), identity.Recipient().String()
	for want, recipients := range map[string][]string{
		"recipient 2 is a private key":         {public, private},
		"recipient 1 is not an age public key": {public[:len(public)-1]},
		"recipient 2 is not an age public key": {public, ""},
		"expected at most 16 recipients":       slices.Repeat([]string{public}, 17),
	} {
		_, _, err := Encrypt(recipients...)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), private[20:40])
	}
	for file, want := range map[string]string{
		private:                               "found a private key",
		writeFile(t, public):                  "is not an identity file",
		writeFile(t, private[:60]):            "is not an identity file",
		filepath.Join(t.TempDir(), "missing"): "the identity file: open",
		private[len("AGE-SECRET-KEY-"):]:      "name not shown",
	} {
		_, err := Decrypt(file)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), private[20:40])
	}
}
