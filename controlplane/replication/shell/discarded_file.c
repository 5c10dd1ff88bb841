#include "discarded_file.h"
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

constexpr unsigned FILES_MAX = 3;
constexpr int64_t NS_PER_S = 1'000'000'000;

void discarded_file_name(char name[DISCARDED_NAME_SIZE])
{
    int64_t oldest_ns = INT64_MAX;
    for (unsigned number = 1; number <= FILES_MAX; number++) {
        char candidate[DISCARDED_NAME_SIZE];
        struct stat file;
        (void)snprintf(candidate, sizeof(candidate), "discarded-%u.rdb", number);
        int64_t written_ns = stat(candidate, &file) == 0
                                 ? file.st_mtim.tv_sec * NS_PER_S + file.st_mtim.tv_nsec
                                 : INT64_MIN;
        if (written_ns < oldest_ns) {
            oldest_ns = written_ns;
            memcpy(name, candidate, sizeof(candidate));
        }
    }
}
