// `races echo` serves port 7000. `races FILE [locked]` takes a count from another thread, and writes to FILE in between.
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { ADDED = 200 };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static volatile int pending;

static void *add(void *unused) {
    for (int count = 0; count < ADDED; count++) {
        usleep(9973);
        pthread_mutex_lock(&lock);
        pending++;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

static int take(int file, int is_locked) {
    pthread_t adder;
    pthread_create(&adder, NULL, add, NULL);
    int taken = 0;
    for (int turn = 0; turn < 8; turn++) {
        usleep(333333);
        if (is_locked) pthread_mutex_lock(&lock);
        taken += pending;
        if (write(file, "taken\n", 6) < 0) return 2;
        pending = 0;
        if (is_locked) pthread_mutex_unlock(&lock);
    }
    pthread_join(adder, NULL);
    printf("lost %d\n", ADDED - taken - pending);
    return 0;
}

static int echo(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {AF_INET, htons(7000), {htonl(INADDR_LOOPBACK)}};
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 8)) return 2;
    int connection;
    do connection = accept(listener, NULL, NULL);
    while (connection >= 0 && fork() > 0);
    char byte;
    while (read(connection, &byte, 1) == 1 && write(connection, &byte, 1) == 1) {}
    return 0;
}

int main(int count, char **arguments) {
    if (!strcmp(arguments[1], "echo")) return echo();
    return take(strcmp(arguments[1], "-") ? creat(arguments[1], 0600) : STDOUT_FILENO, count > 2);
}
