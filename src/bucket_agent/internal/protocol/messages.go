// Package protocol has the messages of buckets.capnp in their JSON form, which documents each field,
// and the interface through which the agent reaches the file system.
package protocol

const (
	ImportsMax          = 512
	WaitMillisecondsMax = 5000
	SharedRangesMax     = 1024
	NotesMax            = 100
	NoteBytesMax        = 2048
)

type Origin struct {
	Bucket    string `json:"bucket"`
	Key       string `json:"key"`
	Version   string `json:"version"`
	ETag      string `json:"etag"`
	SizeBytes int64  `json:"sizeBytes"`
}

type File struct {
	Kept        bool
	Inode       uint64
	Origin      Origin
	Released    bool
	Dirty       bool
	Exported    bool
	Sealed      bool
	SizeBytes   int64
	UsedSeconds int64

	Open, Elsewhere, FreesLater bool
	StoredBytes                 int64
}

type Fit struct {
	Space
	Pool        string
	NeededBytes int64
}

// IsKept says whether the file must not depend on a version that is no longer current. An older MDS reports only Exported.
func (f File) IsKept() bool { return f.Kept || f.Exported }

type Link struct {
	Bucket           string `json:"bucket"`
	Directory        uint64 `json:"directory"`
	Source           string `json:"source"`
	Endpoint         string `json:"endpoint"`
	Versioned        bool   `json:"versioned"`
	RefreshedSeconds int64  `json:"refreshedSeconds"`
	Conflicts        int64  `json:"conflicts"`
	Skipped          int64  `json:"skipped"`
}

type TaskKind string

const (
	Restore TaskKind = "restore"
	Release TaskKind = "release"
	Export  TaskKind = "export"
	Probe   TaskKind = "probe"
	Refresh TaskKind = "refresh"
	Reclaim TaskKind = "reclaim"
)

func (k TaskKind) IsForFile() bool { return k == Restore || k == Release || k == Export }

type Urgency string

const (
	Reader   Urgency = "reader"
	Command  Urgency = "command"
	Prefetch Urgency = "prefetch"
)

type Task struct {
	ID      uint64
	Kind    TaskKind
	Urgency Urgency
	Forced  bool
	Bucket  string
	File    File
}

type Progress struct {
	Objects   int64    `json:"objects,omitempty"`
	Bytes     int64    `json:"bytes,omitempty"`
	Created   int64    `json:"created,omitempty"`
	Replaced  int64    `json:"replaced,omitempty"`
	Removed   int64    `json:"removed,omitempty"`
	Conflicts int64    `json:"conflicts,omitempty"`
	Skipped   int64    `json:"skipped,omitempty"`
	Notes     []string `json:"notes,omitempty"`
	Source    string   `json:"source,omitempty"`
	Endpoint  string   `json:"endpoint,omitempty"`
	Versioned bool     `json:"versioned,omitempty"`
	Exports   bool     `json:"exports,omitempty"`
}

// Request is a union: set exactly one field.
type Request struct {
	State         bool          `json:"state,omitempty"`
	Submit        *Submit       `json:"submit,omitempty"`
	Status        bool          `json:"status,omitempty"`
	Refreshed     *Link         `json:"refreshed,omitempty"`
	Scan          *Scan         `json:"scan,omitempty"`
	ImportFiles   *ImportFiles  `json:"importFiles,omitempty"`
	Remove        *Remove       `json:"remove,omitempty"`
	Take          *Take         `json:"take,omitempty"`
	Report        []Report      `json:"report,omitempty"`
	BeginFill     *Origin       `json:"beginFill,omitempty"`
	CommitFill    *CommitFill   `json:"commitFill,omitempty"`
	ShareFill     *ShareFill    `json:"shareFill,omitempty"`
	CommitRelease *Origin       `json:"commitRelease,omitempty"`
	BeginExport   *BeginExport  `json:"beginExport,omitempty"`
	CheckExport   *uint64       `json:"checkExport,omitempty"`
	CommitExport  *CommitExport `json:"commitExport,omitempty"`
	Overwrite     *Overwrite    `json:"overwrite,omitempty"`
	Adopt         *Adopt        `json:"adopt,omitempty"`

	IsCurrent bool `json:"isCurrent,omitempty"` // beside CommitRelease

	SparesOpen bool `json:"sparesOpen,omitempty"` // beside CommitRelease
}

type Submit struct {
	Kind             TaskKind `json:"kind"`
	Bucket           string   `json:"bucket"`
	Task             uint64   `json:"task"`
	WaitMilliseconds int      `json:"waitMilliseconds"`
}

type Scan struct {
	Bucket string `json:"bucket"`
	After  uint64 `json:"after"`
	Lists  string `json:"lists"`
	Pool   string `json:"pool,omitempty"`
}

type ImportFiles struct {
	Entries []Import `json:"entries"`
	UID     uint32   `json:"uid"`
	GID     uint32   `json:"gid"`
	Mode    uint32   `json:"mode"`
	MDT     *uint16  `json:"mdt,omitempty"`
}

type Import struct {
	Name         string `json:"name"`
	Origin       Origin `json:"origin"`
	MtimeSeconds int64  `json:"mtimeSeconds"`
	MayReplace   bool   `json:"mayReplace,omitempty"`
	Replaces     string `json:"replaces,omitempty"`
}

type ImportOutcome struct {
	Kind    string
	Error   uint16
	MDT     uint16
	Present string
}

type Remove struct {
	Origin Origin `json:"origin"`
}

type Take struct {
	Agent            string  `json:"agent"`
	Offers           []Offer `json:"offers"`
	WaitMilliseconds int     `json:"waitMilliseconds"`
}

type Offer struct {
	Bucket     string `json:"bucket"`
	Room       int    `json:"room"`
	UrgentRoom int    `json:"urgentRoom"`
	Problem    string `json:"problem"`
}

type Report struct {
	Task     uint64   `json:"task"`
	State    string   `json:"state"`
	Error    uint16   `json:"error,omitempty"`
	Message  string   `json:"message,omitempty"`
	Progress Progress `json:"progress"`
}

type CommitFill struct {
	Fill   uint64 `json:"fill"`
	Origin Origin `json:"origin"`
}

type ShareFill struct {
	Fill             uint64  `json:"fill"`
	Origin           Origin  `json:"origin"`
	Ranges           []int64 `json:"ranges,omitempty"`
	WaitMilliseconds int     `json:"waitMilliseconds"`
}

type BeginExport struct {
	Bucket string `json:"bucket"`
	Key    string `json:"key"`
}

type CommitExport struct {
	ExportID uint64 `json:"exportId"`
	Attempt  uint64 `json:"attempt"`
	Origin   Origin `json:"origin"`
}

type Overwrite struct {
	Origin        Origin `json:"origin"`
	ExportID      uint64 `json:"exportId"`
	Pins          bool   `json:"pins"`
	PinsSnapshots bool   `json:"pinsSnapshots"`
	Except        uint64 `json:"except"`
	After         uint64 `json:"after"`
}

type Adopt struct {
	Origin       Origin `json:"origin"`
	Attempt      uint64 `json:"attempt"`
	Begins       bool   `json:"begins"`
	IsEqual      bool   `json:"isEqual"`
	MtimeSeconds int64  `json:"mtimeSeconds"`
}

type Status struct {
	MDTs   []uint16
	Agents []struct {
		Name   string
		Offers []Offer
	}
}

type Reply struct {
	Own      bool
	Fit      Fit
	Message  string
	File     File
	Task     uint64
	Progress Progress
	Status   Status
	Links    []Link
	Files    []File
	Next     uint64
	Outcomes []ImportOutcome
	Tasks    []Task
	Unknown  []uint64
	Wanted   []int64
	Fill     uint64
	ExportID uint64
	Attempt  uint64
}
