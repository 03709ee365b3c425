package testproc

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Listening returns the TCP addresses, as host:port, on which a process listens. It works only on Linux.
func Listening(t testing.TB, pid int) []string {
	t.Helper()
	const listens = "0A"
	addresses, err := sockets(pid, func(state string) bool { return state == listens })
	if err != nil {
		t.Fatal(err)
	}
	return addresses
}

// Owns reports whether a process has a TCP socket with a local address, as host:port. It works only on Linux.
func Owns(pid int, address string) (bool, error) {
	addresses, err := sockets(pid, func(string) bool { return true })
	return slices.Contains(addresses, address), err
}

// sockets returns the local addresses of a process's TCP sockets that are in a wanted state.
func sockets(pid int, wanted func(state string) bool) (addresses []string, _ error) {
	dir := fmt.Sprintf("/proc/%d/", pid)
	files, err := os.ReadDir(dir + "fd")
	if err != nil {
		return nil, err
	}
	own := map[string]bool{}
	for _, f := range files {
		target, _ := os.Readlink(dir + "fd/" + f.Name()) // It fails for a file that has been closed since.
		own[target] = true
	}
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		text, err := os.ReadFile(dir + table)
		if err != nil && !os.IsNotExist(err) { // A kernel may lack IPv6.
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			const local, state, inode = 1, 3, 9
			fields := strings.Fields(line)
			if wanted(fields[state]) && own["socket:["+fields[inode]+"]"] {
				addresses = append(addresses, socketAddress(fields[local]))
			}
		}
	}
	// The kernel may repeat a row if other sockets come and go while the table is read.
	slices.Sort(addresses)
	return slices.Compact(addresses), nil
}

// socketAddress converts an address of /proc/net/tcp, whose host consists of words in the machine's byte order.
func socketAddress(text string) string {
	host, port, _ := strings.Cut(text, ":")
	raw, _ := hex.DecodeString(host)
	for i := 0; i < len(raw); i += 4 {
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	ip, _ := netip.AddrFromSlice(raw)
	number, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(ip, uint16(number)).String()
}
