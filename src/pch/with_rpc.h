// Precompiled for targets that use Cap'n Proto.
#pragma once

#include <capnp/capability.h>
#include <capnp/generated-header-support.h>
#include <capnp/message.h>
#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>
#include <kj/async.h>
#include <kj/debug.h>

#include "pch/standard.h"
