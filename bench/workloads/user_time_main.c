/* user-time PID: answers each line of its input with the user-space CPU time that the process has
 * used since this program started, in nanoseconds. */
#include <stdlib.h>
#include "user_time.h"

int main(int argc, char **argv)
{
    struct user_time time;
    if (argc != 2) {
        fputs("usage: user-time PID\n", stderr);
        return 2;
    }
    if (!user_time_start(&time, atoi(argv[1]))) {
        perror("user-time: cannot sample the process with perf events");
        return EXIT_FAILURE;
    }
    struct user_time_mark first = user_time_now(&time);
    for (char line[16]; fgets(line, sizeof(line), stdin) != NULL; fflush(stdout)) {
        struct user_time_mark now = user_time_now(&time);
        printf("%.0f\n", user_time_ns(&time, &first, &now));
    }
    return EXIT_SUCCESS;
}
