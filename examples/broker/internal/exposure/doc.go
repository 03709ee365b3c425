// Package exposure decides where the ports of a broker and a name server may listen. A port that admits anyone
// stays on loopback, unless the operator passes -insecure.
package exposure
