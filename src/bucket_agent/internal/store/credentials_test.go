package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCredentialsFile(t *testing.T) {
	const good = "[default]\naws_access_key_id = id\naws_secret_access_key = hunter2\n"
	for text, wanted := range map[string]string{
		good:                                   "",
		strings.ReplaceAll(good, "\n", "\r\n"): "",
		strings.ReplaceAll(good, "hunter2", `"hunter2" # new`): "",
		strings.ReplaceAll(good, "\n", "\r"):                   "carriage returns",
		strings.ReplaceAll(good, "default", "other"):           "needs a line [default]",
		strings.ReplaceAll(good, "hunter2", "“hunter2”"):       "aws_secret_access_key of [default] has curly quotes",
		strings.ReplaceAll(good, "= id", "= id\u200B"):         "aws_access_key_id of [default]",
		good + "  more\n": "an indented line",
		"\uFEFF" + good:   "byte order mark",
		"\xff\xfe[\x00":   "UTF-16",
		good + strings.Repeat("\n", credentialsBytesMax): "larger than 1 MiB",
	} {
		path := filepath.Join(t.TempDir(), "credentials")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		found, err := fileProvider{path, "default"}.Retrieve(t.Context())
		if wanted == "" && (err != nil || found.AccessKeyID != "id" || found.SecretAccessKey != "hunter2") ||
			wanted != "" && (err == nil || !strings.Contains(err.Error(), wanted) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%.100q: got %v, wanted %q", text, err, wanted)
		}
	}
}
