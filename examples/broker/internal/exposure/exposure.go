package exposure

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
)

const (
	requireCertificates = "tls.server.mode=enforcing, tls.server.need.client.auth=require and tls.server.trustCertPath"
	passInsecure        = "on a network that you trust, pass -insecure or set LEDGERKV_INSECURE=true"
)

// IsLoopback reports whether only this machine can reach host:port. A host name other than localhost does not
// count, because what it resolves to can change.
func IsLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	return ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

// CheckNameServer returns an error if other machines could use a name server at an address without a certificate.
func CheckNameServer(address string, settings config.TLS, insecure bool) error {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return fmt.Errorf("-listen: expected HOST:PORT or :PORT: %w", err)
	}
	if insecure || settings.RequiresCertificates() || IsLoopback(address) {
		return nil
	}
	return refusal(fmt.Sprintf("the name server's port %s would let anyone on the network change routes", address),
		"require certificates: pass -tls FILE, with "+requireCertificates,
		"serve only this machine: pass -listen 127.0.0.1:PORT")
}

// CheckBroker returns an error that names each port that other machines could use without an account or a
// certificate. replication is where the replication port listens.
func CheckBroker(c config.Config, replication string) error {
	if c.Insecure {
		return nil
	}
	var problems []error
	if port := exposedClientPort(c); port != "" && !c.ACL.Enabled {
		problems = append(problems, refusal(port+" would let anyone on the network read and send messages",
			"require accounts: set aclEnable=true, and list them in plain_acl.yml",
			"require certificates: set "+requireCertificates,
			"serve only this machine: use 127.0.0.1 in bindAddress and any masterAddress"))
	}
	if !IsLoopback(replication) && (c.TLS.Replication.Cert == "" || c.TLS.PlainReplication) {
		key := "brokerIP1"
		if c.Role == config.Elected {
			key = "dLegerPeers"
		}
		problems = append(problems, refusal(
			fmt.Sprintf("the replication port %s would let anyone on the network read and change all data, "+
				"with or without accounts", replication),
			"require certificates: set tls.replication.certPath, .keyPath and .trustCertPath, "+
				"without tls.replication.mode=permissive",
			"serve only this machine: use 127.0.0.1 in "+key))
	}
	return errors.Join(problems...)
}

// CheckWhiteList returns an error if a white list would open the client port to other machines. listed is an
// entry that is not on loopback, or "".
func CheckWhiteList(c config.Config, listed string) error {
	port := exposedClientPort(c)
	if c.Insecure || port == "" || listed == "" {
		return nil
	}
	return refusal(fmt.Sprintf("%s would admit %s without a secret key, because of a white list", port, listed),
		"keep only loopback addresses in globalWhiteRemoteAddresses and whiteRemoteAddress",
		"require certificates: set "+requireCertificates,
		"serve only this machine: use 127.0.0.1 in bindAddress and any masterAddress")
}

// exposedClientPort names a client port that other machines reach without a certificate, or returns "". Each VIP
// port has the host of one of these.
func exposedClientPort(c config.Config) string {
	own := net.JoinHostPort(c.Bind, strconv.Itoa(c.Port))
	switch {
	case c.TLS.RequiresCertificates():
		return ""
	case !IsLoopback(own):
		return "the client port " + own + " (listenPort)"
	case c.MasterAddress != "" && !IsLoopback(c.MasterAddress):
		return "the client port " + c.MasterAddress + " (masterAddress)"
	}
	return ""
}

func refusal(problem string, ways ...string) error {
	return fmt.Errorf("%s. Do one of these (see examples/broker/docs/security.md):\n  - %s\n  - %s",
		problem, strings.Join(ways, "\n  - "), passInsecure)
}
