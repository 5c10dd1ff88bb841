#include "capabilities.h"
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

struct sets {
    struct __user_cap_header_struct header;
    struct __user_cap_data_struct words[_LINUX_CAPABILITY_U32S_3];
};

static bool sets_read(struct sets *sets)
{
    *sets = (struct sets){.header.version = _LINUX_CAPABILITY_VERSION_3};
    return syscall(SYS_capget, &sets->header, sets->words) == 0;
}

uint64_t capabilities_effective(void)
{
    struct sets sets;
    if (!sets_read(&sets))
        return UINT64_MAX;
    return (uint64_t)sets.words[1].effective << 32 | sets.words[0].effective;
}

bool capabilities_needless_for_writing(const char *directory)
{
    struct sets held;
    if (!sets_read(&held))
        return false;
    struct sets none = held;
    none.words[0].effective = none.words[1].effective = 0;
    bool writable = syscall(SYS_capset, &none.header, none.words) == 0 &&
                    faccessat(AT_FDCWD, directory, W_OK | X_OK, AT_EACCESS) == 0;
    (void)syscall(SYS_capset, &held.header, held.words);
    return writable;
}

/* The kernel removes an ambient capability together with the permitted one. */
bool capabilities_keep(uint64_t kept)
{
    struct sets sets;
    if (!sets_read(&sets))
        return false;
    for (int i = 0; i < _LINUX_CAPABILITY_U32S_3; i++) {
        uint32_t mask = (uint32_t)(kept >> 32 * i);
        sets.words[i].effective &= mask;
        sets.words[i].permitted &= mask;
        sets.words[i].inheritable &= mask;
    }
    return syscall(SYS_capset, &sets.header, sets.words) == 0;
}
