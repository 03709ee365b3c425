package output

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAProgramOnWindowsDoesNotBeginWithAQuote(t *testing.T) {
	require.Equal(t, `C:\Program" "Files\ledgerkv.exe`, windowsProgram(`C:\Program Files\ledgerkv.exe`))
	require.Equal(t, `.\ledgerkv.exe`, windowsProgram(`.\ledgerkv.exe`))
}
