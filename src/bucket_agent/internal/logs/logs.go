// Package logs writes lines in the format of the other trainfs daemons (src/base/logging.cc).
// It is thread-safe.
package logs

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/coreos/go-systemd/v22/journal"
)

// Levels are the values of the setting log-level.
var Levels = []string{"trace", "debug", "info", "warning", "error", "off"}

var (
	mutex      sync.Mutex
	output     = os.Stderr
	threshold  = slices.Index(Levels, "info")
	toJournal  = stderrIsJournal()
	priorities = map[string]journal.Priority{
		"debug": journal.PriDebug, "info": journal.PriInfo, "warning": journal.PriWarning, "error": journal.PriErr}
)

func stderrIsJournal() bool {
	is, _ := journal.StderrIsJournalStream()
	return is
}

// Configure sets the level and opens the file again. An empty path means standard error.
func Configure(level, path string) (err error) {
	file := os.Stderr
	if path != "" {
		if file, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640); err != nil {
			return fmt.Errorf("log-file: %w", err)
		}
	}
	mutex.Lock()
	defer mutex.Unlock()
	if output != os.Stderr {
		output.Close()
	}
	output, threshold = file, slices.Index(Levels, level)
	return nil
}

func Debug(format string, args ...any)   { write("debug", format, args...) }
func Info(format string, args ...any)    { write("info", format, args...) }
func Warning(format string, args ...any) { write("warning", format, args...) }
func Error(format string, args ...any)   { write("error", format, args...) }

func write(level, format string, args ...any) {
	mutex.Lock()
	defer mutex.Unlock()
	if slices.Index(Levels, level) < threshold {
		return
	}
	message := Printable(fmt.Sprintf(format, args...))
	if toJournal && output == os.Stderr {
		fmt.Fprintf(output, "<%d>%s: %s\n", priorities[level], level, message)
		return
	}
	now := time.Now().Format("2006-01-02T15:04:05.000-07:00")
	fmt.Fprintf(output, "%s trainfs-bucket-agent[%d] %s: %s\n", now, os.Getpid(), level, message)
}

// Printable escapes control characters, so that a key or a server's message stays one line of text.
func Printable(text string) string {
	var result strings.Builder
	for _, r := range text {
		if unicode.IsGraphic(r) {
			result.WriteRune(r)
		} else {
			result.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return result.String()
}
