// Makes a server accept TCP connections only from its own account and from root. build.rs compiles this
// library, and the lab loads it with LD_PRELOAD. admission.rs has the same rule for the lab's proxies.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static void copy_address(const union address *from, __be32 *ip, __be16 *port) {
    if (from->any.sa_family == AF_INET) {
        *ip = from->v4.sin_addr.s_addr;
        *port = from->v4.sin_port;
    } else {
        memcpy(ip, &from->v6.sin6_addr, sizeof from->v6.sin6_addr);
        *port = from->v6.sin6_port;
    }
}

// Asks the kernel for the socket at the other end of `connection`, as sock_diag(7) describes.
static bool find_peer(int connection, const union address *own, struct inet_diag_msg *peer) {
    union address remote;
    socklen_t length = sizeof remote;
    if (getpeername(connection, &remote.any, &length) != 0) return false;

    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = {
        .header = {.nlmsg_len = sizeof request, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
        .body = {.sdiag_family = own->any.sa_family,
                 .sdiag_protocol = IPPROTO_TCP,
                 .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}},
    };
    copy_address(&remote, request.body.id.idiag_src, &request.body.id.idiag_sport);
    copy_address(own, request.body.id.idiag_dst, &request.body.id.idiag_dport);

    struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } response;
    int kernel = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (kernel < 0) return false;
    bool has_response = send(kernel, &request, sizeof request, 0) == sizeof request &&
                        recv(kernel, &response, sizeof response, MSG_DONTWAIT) == sizeof response;
    close(kernel);
    if (!has_response || response.header.nlmsg_type != SOCK_DIAG_BY_FAMILY) return false;

    // A socket that its process has closed has no inode, and seems to be root's. For a socket that is
    // gone, the kernel may return a listener on the same port.
    *peer = response.body;
    return peer->idiag_inode != 0 && peer->idiag_state != TCP_LISTEN;
}

static bool is_admitted(int connection) {
    union address own;
    socklen_t length = sizeof own;
    if (getsockname(connection, &own.any, &length) != 0) return false;
    // The lab's private directory protects its Unix sockets.
    if (own.any.sa_family == AF_UNIX) return true;

    struct inet_diag_msg peer;
    return find_peer(connection, &own, &peer) && (peer.idiag_uid == 0 || peer.idiag_uid == geteuid());
}

int accept4(int listener, struct sockaddr *address, socklen_t *length, int flags) {
    int connection = syscall(SYS_accept4, listener, address, length, flags);
    if (connection < 0 || is_admitted(connection)) return connection;

    // This resets the connection, and discards what it has received. Every server copes with a client that
    // has left, whereas an error would make some stop accepting.
    struct sockaddr nowhere = {.sa_family = AF_UNSPEC};
    if (connect(connection, &nowhere, sizeof nowhere) == 0) return connection;
    close(connection);
    errno = ECONNABORTED;
    return -1;
}

int accept(int listener, struct sockaddr *address, socklen_t *length) {
    return accept4(listener, address, length, 0);
}

// Also creates the file $HOME/guarded, which shows the lab that the server uses this library.
int listen(int listener, int backlog) {
    const char *home = getenv("HOME");
    char *path;
    if (home && asprintf(&path, "%s/guarded", home) > 0) {
        int file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        if (file >= 0) close(file);
        free(path);
    }
    return syscall(SYS_listen, listener, backlog);
}

// Root's servers have a user ID without an entry in /etc/passwd, and PostgreSQL's initdb requires one.
struct passwd *getpwuid(uid_t user) {
    static char strings[4096];
    static struct passwd entry;
    struct passwd *found;
    getpwuid_r(user, &entry, strings, sizeof strings, &found);
    if (found || user != geteuid()) return found;

    entry = (struct passwd){
        .pw_name = "flashlock-lab",
        .pw_passwd = "*",
        .pw_uid = user,
        .pw_gid = getegid(),
        .pw_gecos = "",
        .pw_dir = "/nonexistent",
        .pw_shell = "/bin/false",
    };
    return &entry;
}
