// Two threads send random ids to store:8080, and list in /data/accepted those that it has acknowledged.
#include <assert.h>
#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const struct addrinfo hints = {.ai_flags = AI_ADDRCONFIG, .ai_socktype = SOCK_STREAM};
static int accepted;

static bool deliver(unsigned long id) {
    struct addrinfo *store;
    if (getaddrinfo("store", "8080", &hints, &store) != 0) return false;
    int connection = socket(store->ai_family, SOCK_STREAM, 0);
    struct timeval timeout = {.tv_sec = 1};
    setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    char reply;
    bool is_stored = connect(connection, store->ai_addr, store->ai_addrlen) == 0 &&
                     dprintf(connection, "order-%lx\n", id) > 0 && read(connection, &reply, 1) == 1;
    close(connection);
    freeaddrinfo(store);
    return is_stored;
}

static void *send_orders(void *name) {
    unsigned long id;
    while (getrandom(&id, sizeof id, 0) == sizeof id) {
        bool is_stored = deliver(id);
        if (is_stored) dprintf(accepted, "order-%lx\n", id);
        dprintf(STDOUT_FILENO, "%ld %s: %lx %s\n", time(NULL), (char *)name, id, is_stored ? "stored" : "failed");
        usleep(id % 1000000);
    }
    return NULL;
}

int main(void) {
    struct addrinfo *nowhere;
    int error = getaddrinfo("nowhere.invalid", "8080", &hints, &nowhere);
    assert(error == EAI_NONAME);

    signal(SIGPIPE, SIG_IGN);
    accepted = open("/data/accepted", O_WRONLY | O_CREAT | O_APPEND, 0644);
    pthread_t second;
    pthread_create(&second, NULL, send_orders, "second");
    send_orders("first");
    return 1;
}
