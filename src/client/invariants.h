// What must hold for the client's state whenever its locks are free. A mount checks the state that
// has unsent work every few seconds, and the simulator checks after every step. Any thread.
#pragma once

#include <string_view>

namespace trainfs::client {

class Client;
class Inode;

// These return the first invariant that does not hold, or an empty text.
std::string_view brokenInvariant(Inode& inode);
// Of the holds, the queues, and the files with buffered writes.
std::string_view brokenInvariant(Client& client);

// Counts a violation, and logs it with growing pauses. An empty text does nothing.
void noteBrokenInvariant(Client& client, std::string_view invariant);

}  // namespace trainfs::client
