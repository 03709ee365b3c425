package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"slices"
)

// bridge certifies key with one path that is valid under either of two authorities. It returns the certificate
// from first, and then a stand-in for first that second has signed.
//
// OpenSSL follows a single path and never backtracks, so it can't use one certificate from each authority. With
// this path, a client that trusts first stops there, and a client that trusts second continues through the stand-in.
//
// The stand-in must not have first's key: anyone could save it, and the first secret would stay valid after the
// rotation. Its key verifies this one signature of first, and nobody has the private half.
func bridge(template *x509.Certificate, key *ecdsa.PublicKey, first, second *Authority) ([][]byte, error) {
	for { // Every other signature has such a key.
		signed, err := first.certify(template, key)
		if err != nil {
			return nil, err
		}
		recovered, err := recoverKey(signed)
		if err != nil {
			return nil, err
		}
		if recovered == nil {
			continue
		}
		standIn, err := second.certify(timeless(&x509.Certificate{
			RawSubject:            first.cert.RawSubject,
			SubjectKeyId:          first.cert.SubjectKeyId,
			IsCA:                  true,
			BasicConstraintsValid: true,
			KeyUsage:              x509.KeyUsageCertSign,
		}), recovered)
		if err != nil {
			return nil, err
		}
		return [][]byte{signed.Raw, standIn.Raw}, nil
	}
}

// recoverKey returns a P-384 key under which the P-256 signature of c is valid too, or nil if there is none. This
// is public key recovery (SEC 1, section 4.1.6): Q = (s/r)R - (z/r)G, where R is a point whose x is r, and z is
// the hash. All its inputs are public.
//
// The curve must differ from the signer's. The private key follows from the discrete logarithm of R, which the
// signer knows on its own curve, and nobody knows on another.
func recoverKey(c *x509.Certificate) (*ecdsa.PublicKey, error) {
	var signature struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(c.Signature, &signature); err != nil {
		return nil, err
	}
	const coordinateBytes, compressed, uncompressed = 48, 2, 4
	curve := elliptic.P384()
	encode := func(n *big.Int) []byte { return n.FillBytes(make([]byte, coordinateBytes)) }
	x, y := elliptic.UnmarshalCompressed(curve, append([]byte{compressed}, encode(signature.R)...))
	if x == nil {
		return nil, nil
	}
	order := curve.Params().N
	overR := func(n *big.Int) []byte {
		quotient := new(big.Int).ModInverse(signature.R, order)
		quotient.Mul(quotient, n)
		return encode(quotient.Mod(quotient, order))
	}
	hash := sha256.Sum256(c.RawTBSCertificate)
	z := new(big.Int).SetBytes(hash[:])
	//lint:ignore SA1019 The standard library has no other arithmetic on points.
	x, y = curve.ScalarMult(x, y, overR(signature.S))
	//lint:ignore SA1019 As above.
	baseX, baseY := curve.ScalarBaseMult(overR(z.Neg(z)))
	//lint:ignore SA1019 As above.
	x, y = curve.Add(x, y, baseX, baseY)
	return ecdsa.ParseUncompressedPublicKey(curve, slices.Concat([]byte{uncompressed}, encode(x), encode(y)))
}
