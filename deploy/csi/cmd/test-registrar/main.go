// Command test-registrar takes the place of node-driver-registrar in test/cluster/kubernetes/real_cluster.sh.
// The releases of that sidecar are not available as Go modules.
//
// It tells the kubelet the driver's name and socket. The protocol is pluginregistration/v1 of
// k8s.io/kubelet, whose two calls are small enough to encode here.
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
)

func main() {
	address := flag.String("csi-address", "", "the driver's `socket` in this container")
	endpoint := flag.String("kubelet-registration-path", "", "the driver's `socket` on the node")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := serve(ctx, *address, *endpoint); err != nil {
		log.Print(err)
		os.Exit(1)
	}
}

func serve(ctx context.Context, address, endpoint string) error {
	connection, err := grpc.NewClient("unix://"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	driver, err := csi.NewIdentityClient(connection).GetPluginInfo(ctx, &csi.GetPluginInfoRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	socket := "/registration/" + driver.GetName() + "-reg.sock"
	os.Remove(socket)
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "pluginregistration.Registration", Methods: []grpc.MethodDesc{
		method("GetInfo", "CSIPlugin", driver.GetName(), endpoint, "1.0.0"),
		method("NotifyRegistrationStatus"),
	}}, nil)
	context.AfterFunc(ctx, server.Stop)
	return server.Serve(listener)
}

// method logs its request, and replies with a message that has these strings as fields 1, 2 and so on.
func method(name string, fields ...string) grpc.MethodDesc {
	var encoded []byte
	for i, field := range fields {
		encoded = protowire.AppendString(protowire.AppendTag(encoded, protowire.Number(i+1), protowire.BytesType), field)
	}
	handler := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var request, reply emptypb.Empty
		err := decode(&request)
		log.Printf("%s %q", name, request.ProtoReflect().GetUnknown())
		reply.ProtoReflect().SetUnknown(encoded)
		return &reply, err
	}
	return grpc.MethodDesc{MethodName: name, Handler: handler}
}
