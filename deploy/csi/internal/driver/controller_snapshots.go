package driver

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"trainfs/deploy/csi/internal/store"
	"trainfs/deploy/csi/internal/volume"
)

// A page of this many snapshots fits the 4 MiB that gRPC clients accept.
const snapshotsPerPageMax = 10000

// CreateSnapshot succeeds only when the snapshot is complete. A reply with ready_to_use false would
// tell Kubernetes that the instant has passed, and that writers may go on.
func (c *Controller) CreateSnapshot(ctx context.Context, request *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	switch {
	case request.GetName() == "":
		return nil, missing("name")
	case request.GetSourceVolumeId() == "":
		return nil, missing("source volume ID")
	}
	parameters, err := volume.ParseSnapshotParameters(request.GetParameters())
	if err != nil {
		return nil, err
	}
	source, err := volume.ParseSourceVolume(request.GetSourceVolumeId())
	if err != nil {
		return nil, err
	}
	id := volume.NewSnapshotID(source.FileSystem, request.GetName())
	call := storeCall{fileSystem: id.FileSystem, subject: id.String(), secrets: request.GetSecrets(), longWork: "snapshot"}
	created, err := withStore(ctx, c, call, func(ctx context.Context, volumes *store.Store) (store.Snapshot, error) {
		return volumes.CreateSnapshot(ctx, id.Name, source.Name, parameters, c.copies.gate(call, parameters.PerFile))
	})
	if err != nil {
		return nil, creationError(err)
	}
	slog.Info("created", "snapshot", id, "volume", source, "object", parameters.Object)
	return &csi.CreateSnapshotResponse{Snapshot: describeSnapshot(id.FileSystem, created)}, nil
}

// DeleteSnapshot succeeds only when the files are gone, like DeleteVolume.
func (c *Controller) DeleteSnapshot(ctx context.Context, request *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if request.GetSnapshotId() == "" {
		return nil, missing("snapshot ID")
	}
	id, isOurs := volume.ParseSnapshotID(request.GetSnapshotId())
	if !isOurs {
		slog.Info("not a snapshot of this driver; nothing is deleted", "snapshot", request.GetSnapshotId())
		return &csi.DeleteSnapshotResponse{}, nil
	}
	call := storeCall{fileSystem: id.FileSystem, subject: id.String(), secrets: request.GetSecrets(), longWork: "delete"}
	_, err := withStore(ctx, c, call, func(ctx context.Context, volumes *store.Store) (any, error) {
		return nil, volumes.DeleteSnapshot(ctx, id.Name)
	})
	if err != nil {
		return nil, deletionError(err, id.FileSystem)
	}
	slog.Info("deleted", "snapshot", id)
	return &csi.DeleteSnapshotResponse{}, nil
}

// ListSnapshots lists the complete snapshots, by file system and name. A token is the ID of the last
// snapshot of its page, so it stays valid when snapshots come and go.
func (c *Controller) ListSnapshots(ctx context.Context, request *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	after, isToken := volume.ParseSnapshotID(request.GetStartingToken())
	limit := int(request.GetMaxEntries())
	switch {
	case request.GetStartingToken() != "" && !isToken:
		return nil, status.Errorf(codes.Aborted, "%q is not a token of this driver; list again without one", request.GetStartingToken())
	case limit < 0:
		return nil, status.Error(codes.InvalidArgument, "max_entries cannot be negative")
	case limit == 0 || limit > snapshotsPerPageMax:
		limit = snapshotsPerPageMax
	}
	fileSystems, err := c.fileSystemsToList(request)
	if err != nil {
		return nil, err
	}
	reply := &csi.ListSnapshotsResponse{}
	for _, fileSystem := range fileSystems {
		if fileSystem < after.FileSystem {
			continue
		} else if fileSystem > after.FileSystem {
			after.Name = ""
		}
		// One more than fits shows that there is a next page.
		listed, err := c.listSnapshotsIn(ctx, request, fileSystem, after.Name, limit+1-len(reply.Entries))
		if err != nil {
			return nil, status.Errorf(status.Code(err), "file system %q: %s", fileSystem, status.Convert(err).Message())
		}
		for _, each := range listed {
			if len(reply.Entries) == limit {
				reply.NextToken = reply.Entries[limit-1].Snapshot.SnapshotId
				return reply, nil
			}
			reply.Entries = append(reply.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: describeSnapshot(fileSystem, each)})
		}
	}
	return reply, nil
}

// A key fits only one file system, so a request that names a snapshot or a volume reaches no other.
func (c *Controller) fileSystemsToList(request *csi.ListSnapshotsRequest) ([]string, error) {
	if id, isOurs := volume.ParseSnapshotID(request.GetSnapshotId()); isOurs {
		return []string{id.FileSystem}, nil
	}
	if id, isOurs := volume.ParseID(request.GetSourceVolumeId()); isOurs && request.GetSnapshotId() == "" {
		return []string{id.FileSystem}, nil
	}
	if request.GetSnapshotId() != "" || request.GetSourceVolumeId() != "" {
		return nil, nil
	}
	config, err := volume.LoadConfig(c.ConfigFile, c.ClientOptions)
	return slices.Sorted(maps.Keys(config.FileSystems)), err
}

func (c *Controller) listSnapshotsIn(ctx context.Context, request *csi.ListSnapshotsRequest, fileSystem, after string, limit int) ([]store.Snapshot, error) {
	matches := func(snapshot store.Snapshot) bool {
		wanted := request.GetSourceVolumeId()
		return wanted == "" || wanted == volume.ID{FileSystem: fileSystem, Name: snapshot.Volume}.String()
	}
	call := storeCall{fileSystem: fileSystem, subject: "the list of " + fileSystem + " " + request.GetSnapshotId(), secrets: request.GetSecrets()}
	listed, err := withStore(ctx, c, call, func(_ context.Context, volumes *store.Store) ([]store.Snapshot, error) {
		id, isNamed := volume.ParseSnapshotID(request.GetSnapshotId())
		if !isNamed {
			return volumes.ListSnapshots(after, limit, matches)
		}
		found, err := volumes.FindSnapshot(id.Name)
		if err != nil || found.Name <= after || !matches(found) {
			return nil, err
		}
		return []store.Snapshot{found}, nil
	})
	if status.Code(err) == codes.NotFound {
		return nil, nil
	}
	return listed, err
}

func describeSnapshot(fileSystem string, snapshot store.Snapshot) *csi.Snapshot {
	return &csi.Snapshot{
		SnapshotId:     volume.SnapshotID{FileSystem: fileSystem, Name: snapshot.Name}.String(),
		SourceVolumeId: volume.ID{FileSystem: fileSystem, Name: snapshot.Volume}.String(),
		SizeBytes:      snapshot.SizeBytes,
		CreationTime:   timestamppb.New(snapshot.Created),
		ReadyToUse:     true,
	}
}
