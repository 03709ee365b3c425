package access

import (
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"math/big"
	"os"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
	"github.com/ledgerkv/ledgerkv/secure"
)

func certRevokeVerb() cli.Verb {
	return cli.Verb{
		Name: "cert revoke", Args: "[FILE...]", Max: -1,
		Short: "revoke certificates",
		Long: `Adds the first certificate in each FILE to the revocation list ca.crl, and signs the list with
ca.key. If ca.crl does not exist, the command creates it, even with nothing to revoke.

Copy ca.crl to every node, and save it at the path given in the node's tls.crl setting. Within a few
seconds, the nodes refuse the revoked certificates and disconnect the clients and peers that
presented them. If a node was started without tls.crl, add the setting and restart the node. See
docs/operations/security/tls.md.`,
		Examples: [][2]string{
			{"@ cert revoke", "create an empty list in certs/ca.crl"},
			{"@ cert revoke certs/alice.crt", "revoke a certificate"},
			{"@ cert revoke --serial 5A17C3E09B", "revoke a certificate whose file is gone"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var c Certificates
			flags.StringVar(&c.Dir, "dir", "certs", "`directory` of the certificate authority")
			serials := flags.String("serial", "", "serial `numbers` to revoke, in hexadecimal, separated by commas")
			return func(_ context.Context, call *cli.Call) error { return c.revoke(*serials, call) }
		},
	}
}

func (c *Certificates) revoke(serialList string, call *cli.Call) error {
	var serials []*big.Int
	var report strings.Builder
	for text := range strings.FieldsFuncSeq(serialList, func(r rune) bool { return r == ',' }) {
		serial, ok := new(big.Int).SetString(strings.ReplaceAll(strings.TrimSpace(text), ":", ""), 16)
		if !ok || serial.Sign() <= 0 || serial.BitLen() > 160 {
			return cli.Misuse("--serial: expected a positive hexadecimal number of at most 20 bytes, found %q", text)
		}
		serials = append(serials, serial)
		fmt.Fprintf(&report, "revoked serial number %X\n", serial)
	}
	authority, err := c.Authority()
	if err != nil {
		return err
	}
	for _, file := range call.Args {
		cert, err := readIssued(authority, file)
		if err != nil {
			return err
		}
		serials = append(serials, cert.SerialNumber)
		fmt.Fprintf(&report, "revoked serial number %X of %q\n", cert.SerialNumber, cert.Subject.CommonName)
	}
	path := c.path(AuthorityName, ".crl")
	previous, err := os.ReadFile(path)
	if err == nil && len(previous) == 0 {
		err = fmt.Errorf("%s is empty: restore it, or remove it to start a new list", path)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	list, err := authority.Revoke(previous, serials...)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := c.writeFile(path, list, 0o644); err != nil {
		return err
	}
	if len(serials) == 0 && len(previous) > 0 {
		fmt.Fprintln(call.Err, "warning: nothing was revoked, because neither FILE nor --serial was given")
	}
	_, err = fmt.Fprintf(call.Out, "%swrote %s; copy it to the file that tls.crl names on every node\n", &report, path)
	return err
}

// readIssued reads a certificate, which the authority must have issued.
func readIssued(authority *secure.Authority, file string) (*x509.Certificate, error) {
	content, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	cert, err := authority.ParseIssued(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return cert, nil
}
