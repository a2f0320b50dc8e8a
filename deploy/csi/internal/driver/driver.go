// Package driver implements the gRPC services of the Container Storage Interface.
package driver

import (
	"context"
	"log/slog"
	"path"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"trainfs/deploy/csi/internal/volume"
)

const (
	secretKey   = "key"
	keyBytesMax = 64 << 10
)

// NewServer returns a server with the identity service. The caller adds a Controller or a Node.
func NewServer(name, version string) *grpc.Server {
	server := grpc.NewServer(grpc.UnaryInterceptor(logFailure))
	csi.RegisterIdentityServer(server, identity{name: name, version: version})
	return server
}

// logFailure does not log the request, which can hold a key.
func logFailure(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	reply, err := handler(ctx, request)
	if err != nil {
		kind, subject := subjectOf(request)
		slog.Warn(path.Base(info.FullMethod)+" failed", kind, subject, "code", status.Code(err),
			"error", status.Convert(err).Message())
	}
	return reply, err
}

func subjectOf(request any) (kind, subject string) {
	switch named := request.(type) {
	case interface{ GetVolumeId() string }:
		return "volume", named.GetVolumeId()
	case interface{ GetSnapshotId() string }:
		return "snapshot", named.GetSnapshotId()
	case interface{ GetName() string }:
		return "name", named.GetName()
	}
	return "volume", ""
}

type identity struct {
	csi.UnimplementedIdentityServer
	name, version string
}

func (i identity) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: i.name, VendorVersion: i.version}, nil
}

func (identity) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		{Type: &csi.PluginCapability_Service_{
			Service: &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_CONTROLLER_SERVICE}}},
		{Type: &csi.PluginCapability_VolumeExpansion_{
			VolumeExpansion: &csi.PluginCapability_VolumeExpansion{Type: csi.PluginCapability_VolumeExpansion_ONLINE}}},
	}}, nil
}

// Probe does not depend on any file system: a restart of the driver would not repair one.
func (identity) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{Ready: wrapperspb.Bool(true)}, nil
}

func missing(field string) error {
	return status.Errorf(codes.InvalidArgument, "the request has no %s", field)
}

// keyFrom returns the content of the key file in a Secret, or nothing if there is no Secret.
func keyFrom(secrets map[string]string) ([]byte, error) {
	key := secrets[secretKey]
	if len(secrets) != 0 && (key == "" || len(key) > keyBytesMax) {
		return nil, status.Errorf(codes.InvalidArgument, "the Secret needs an entry %q with a key file of at most 64 KiB; "+
			"use kubectl create secret generic NAME --from-file=%s=FILE", secretKey, secretKey)
	}
	return []byte(key), nil
}

// mountOptions checks a capability, and returns its options on top of the defaults.
func mountOptions(capability *csi.VolumeCapability, defaults []string, clientOptions volume.ClientOptions) (volume.MountOptions, error) {
	mount, mode := capability.GetMount(), capability.GetAccessMode().GetMode()
	switch {
	case mount == nil:
		return volume.MountOptions{}, status.Error(codes.InvalidArgument, "trainfs has no block volumes; use volumeMode: Filesystem")
	case mode == csi.VolumeCapability_AccessMode_UNKNOWN:
		return volume.MountOptions{}, missing("access mode")
	case mount.GetFsType() != "" && mount.GetFsType() != "trainfs":
		return volume.MountOptions{}, status.Errorf(codes.InvalidArgument, "fsType is %q; leave it out", mount.GetFsType())
	}
	options, err := volume.ParseMountOptions(slices.Concat(defaults, mount.GetMountFlags()), clientOptions)
	if mode == csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY || mode == csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY {
		options.Bind.ReadOnly = true
	}
	return options, err
}
