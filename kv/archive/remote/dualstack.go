package remote

import (
	"net"
	"os"
	"strconv"
	"strings"
)

// usesDualStack reports whether requests to Amazon go to its dual-stack names, as they do by default in the
// client library. A VPC's private DNS usually covers only the plain names, but those have no IPv6 address.
// local are the addresses of this machine.
func usesDualStack(host string, local []net.Addr) bool {
	if strings.Contains(host, ".dualstack.") {
		return true
	}
	if wanted, err := strconv.ParseBool(os.Getenv("AWS_USE_DUALSTACK_ENDPOINT")); err == nil {
		return wanted
	}
	onlyIPv6 := false
	for _, address := range local {
		if network, ok := address.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			if network.IP.To4() != nil {
				return false
			}
			onlyIPv6 = true
		}
	}
	return onlyIPv6
}
