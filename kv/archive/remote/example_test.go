package remote_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	"filippo.io/age"

	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/archive/remote"
)

// Writing an archive needs only the public key. Reading it needs the file with the private key.
func ExampleEncrypt() {
	dir, err := os.MkdirTemp("", "keys")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	identity, err := age.GenerateHybridIdentity() // or run: age-keygen -o key.txt
	if err != nil {
		log.Fatal(err)
	}
	keyFile := filepath.Join(dir, "key.txt")
	if err := os.WriteFile(keyFile, []byte(identity.String()), 0o600); err != nil {
		log.Fatal(err)
	}

	var opts archive.Options
	opts.Encrypt, opts.KeyID, err = remote.Encrypt(identity.Recipient().String())
	if err != nil {
		log.Fatal(err)
	}
	opts.Decrypt, err = remote.Decrypt(keyFile)
	if err != nil {
		log.Fatal(err)
	}

	stored, err := opts.Encrypt([]byte("orders"))
	if err != nil {
		log.Fatal(err)
	}
	plain, err := opts.Decrypt(stored)
	fmt.Println(string(plain), err)
	// Output: orders <nil>
}

// A mistyped URL is an error, and never the name of a local directory.
func ExampleIsURL() {
	for _, destination := range []string{"/mnt/backups", "s3:/backups"} {
		_, err := remote.Open(destination)
		fmt.Println(destination, "URL:", remote.IsURL(destination), "valid:", err == nil)
	}
	// Output:
	// /mnt/backups URL: false valid: true
	// s3:/backups URL: true valid: false
}
