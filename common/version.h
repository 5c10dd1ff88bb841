/* The release, and the commit that the program was built from. Only the node's executable contains
 * the commit (main/commit.h), so that a new commit relinks no library and no test. */
#pragma once

#define SLOTWIRE_VERSION "0.7.0-dev" /* the test main/version compares it with meson.build */

/* The Redis version that the node reports, as text and as 0x00MMmmpp. */
#define VERSION_OF_REDIS "7.4.7"
constexpr int VERSION_OF_REDIS_NUMBER = 0x070407;

struct version_commit {
    const char *hash; /* eight hexadecimal digits, all zero if the commit is unknown */
    bool dirty;       /* tracked files had uncommitted changes */
};

/* Written by main() before it starts a thread; read-only afterwards. */
extern struct version_commit version_commit;
