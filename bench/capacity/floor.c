/* floor PORT DIRECTORY: a server that makes only the socket and file system calls of a request.
 *
 * A request begins with five big-endian 32-bit fields: its size, the response's size without records, the number of
 * appends, the number of reads, and the bytes of each append or read. Appends go to one file per partition. Short reads
 * are copied into the response, and long ones are sent with sendfile. Responses to one recv are sent together. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/sendfile.h>
#include <unistd.h>

enum { FILES = 100, MIN_PARTITIONS = 12, INPUT_BYTES = 2 << 20, OUTPUT_BYTES = 4 << 20, SENDFILE_MIN_BYTES = 8192 };
enum { BATCH_BYTES = 16205 };
enum { SIZE, RESPONSE_BYTES, WRITES, READS, BYTES_EACH, FIELDS };

typedef struct {
    int socket;
    size_t filled;
    char input[INPUT_BYTES];
} Connection;

static int files[FILES], source;
static unsigned appends;
static char output[OUTPUT_BYTES];
static size_t output_size;

static long checked(long result, const char *call) {
    if (result < 0) {
        perror(call);
        exit(1);
    }
    return result;
}

static void flush(int socket, int flags) {
    for (size_t sent = 0; sent < output_size;)
        sent += checked(send(socket, output + sent, output_size - sent, flags | MSG_NOSIGNAL), "send");
    output_size = 0;
}

static void serve(int socket, const char *request, const uint32_t *field) {
    uint32_t partitions = field[WRITES] > MIN_PARTITIONS ? FILES : MIN_PARTITIONS, each = field[BYTES_EACH];
    for (uint32_t i = 0; i < field[WRITES]; i++) {
        const char *batch = request + (field[SIZE] >= field[WRITES] * each ? i * each : 0);
        checked(write(files[appends++ % partitions], batch, each), "write");
    }
    uint32_t size = htonl(field[RESPONSE_BYTES] - 4 + field[READS] * each);
    memcpy(output + output_size, &size, 4);
    output_size += field[RESPONSE_BYTES];
    if (each < SENDFILE_MIN_BYTES) {
        for (uint32_t i = 0; i < field[READS]; i++)
            output_size += checked(pread(source, output + output_size, each, 0), "pread");
        return;
    }
    for (uint32_t i = 0; i < field[READS]; i++) {
        flush(socket, MSG_MORE);
        for (off_t position = 0; position < each;)
            checked(sendfile(socket, source, &position, each - position), "sendfile");
    }
}

static void receive(Connection *connection) {
    long count = recv(connection->socket, connection->input + connection->filled, INPUT_BYTES - connection->filled, 0);
    if (count <= 0) {
        close(connection->socket);
        free(connection);
        return;
    }
    connection->filled += count;
    size_t position = 0;
    for (uint32_t field[FIELDS]; connection->filled - position >= sizeof field; position += 4 + field[SIZE]) {
        memcpy(field, connection->input + position, sizeof field);
        for (int i = 0; i < FIELDS; i++) field[i] = ntohl(field[i]);
        if (connection->filled - position < 4 + field[SIZE]) break;
        serve(connection->socket, connection->input + position, field);
    }
    flush(connection->socket, 0);
    connection->filled -= position;
    if (position) memmove(connection->input, connection->input + position, connection->filled);
}

int main(int argc, char **argv) {
    if (argc != 3) return fputs("usage: floor PORT DIRECTORY\n", stderr), 2;
    for (int i = 0; i < FILES; i++) files[i] = checked(open(argv[2], O_TMPFILE | O_WRONLY, 0600), "open");
    source = checked(open(argv[2], O_TMPFILE | O_RDWR, 0600), "open");
    /* In pieces, as a log is written: one large write would get larger pages, which are cheaper to send. */
    for (int i = 0; i < OUTPUT_BYTES / BATCH_BYTES; i++) checked(write(source, output, BATCH_BYTES), "write");

    int listener = socket(AF_INET, SOCK_STREAM, 0), poller = epoll_create1(0), on = 1;
    struct sockaddr_in address = {AF_INET, htons(atoi(argv[1])), {htonl(INADDR_LOOPBACK)}, {0}};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    checked(bind(listener, (struct sockaddr *)&address, sizeof address), "bind");
    checked(listen(listener, 128), "listen");
    epoll_ctl(poller, EPOLL_CTL_ADD, listener, &(struct epoll_event){EPOLLIN, {.ptr = NULL}});
    for (;;) {
        struct epoll_event events[64];
        for (int i = 0, count = epoll_wait(poller, events, 64, -1); i < count; i++) {
            Connection *connection = events[i].data.ptr;
            if (connection) {
                receive(connection);
                continue;
            }
            connection = calloc(1, sizeof *connection);
            connection->socket = checked(accept(listener, NULL, NULL), "accept");
            epoll_ctl(poller, EPOLL_CTL_ADD, connection->socket, &(struct epoll_event){EPOLLIN, {.ptr = connection}});
        }
    }
}
