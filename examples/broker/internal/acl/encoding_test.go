package acl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyCommentsMayHoldAnyBytes(t *testing.T) {
	const account = "accounts: # \xd5\xcb\xc2\x85\xba\x01\n- accessKey: someone\n  secretKey: "
	_, err := parse("#\xff\n" + account + "a#secret\t# \xfc\n")
	require.NoError(t, err)
	for _, secret := range []string{"secret-\xfc", "secret#\xfc", "'secret #\xfc'"} {
		_, err := parse(account + secret)
		require.ErrorContains(t, err, "line 3: the text is not UTF-8")
	}
}
