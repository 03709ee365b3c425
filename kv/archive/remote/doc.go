// Package remote keeps archives in S3 and encrypts them with age. It is a module of its own, so that
// other programs don't depend on those libraries.
//
//	storage, err := remote.Open("s3://backups/orders")
//	if err != nil {
//		return err
//	}
//	encrypt, keyID, err := remote.Encrypt(publicKey) // printed by: age-keygen -o key.txt
//	if err != nil {
//		return err
//	}
//	opts.Archive = kv.ArchiveOptions{Storage: storage, Encrypt: encrypt, KeyID: keyID}
//
// Only reading an archive's data needs the private key; see [Decrypt]. The ledgerkv command accepts
// the same destinations and keys.
//
// A destination never contains a secret, so it may be logged. No error of this package contains
// credentials or a private key, even if one was passed by mistake.
package remote
