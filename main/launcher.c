/* The `slotwire` executable of a portable package. It executes the build that suits this CPU,
 * ../lib/slotwire/LEVEL/slotwire, with the same arguments. It is compiled for baseline x86-64, so
 * that it can report the features that an old CPU lacks.
 *
 * SLOTWIRE_CPU=LEVEL overrides the choice. */
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct level {
    const char *name;
    bool supported;
};

static int fail(const char *what, const char *more)
{
    fprintf(stderr, "slotwire: %s%s\n", what, more);
    return EXIT_FAILURE;
}

/* Returns the level named by `wanted` or, if that is NULL, the first supported level. Returns NULL
 * if there is none. */
static const struct level *level_choose(const struct level *levels, const char *wanted)
{
    for (; levels->name != NULL; levels++) {
        if (wanted == NULL ? levels->supported : strcmp(wanted, levels->name) == 0)
            return levels;
    }
    return NULL;
}

/* Finds the installation prefix: the parent of this executable's directory. */
static bool package_find(char prefix[PATH_MAX])
{
    ssize_t len = readlink("/proc/self/exe", prefix, PATH_MAX - 1);
    prefix[len > 0 ? len : 0] = '\0';
    for (int up = 0; up < 2; up++) {
        char *slash = strrchr(prefix, '/');
        if (slash == NULL)
            return false;
        *slash = '\0';
    }
    return true;
}

int main(int argc, char **argv)
{
    __builtin_cpu_init();
    /* Best first. The last level is the minimum that Debian's build of DPDK requires. */
    const struct level levels[] = {
        {"x86-64-v3", __builtin_cpu_supports("x86-64-v3") && __builtin_cpu_supports("pclmul")},
        {"x86-64-v2", __builtin_cpu_supports("x86-64-v2") != 0},
        {NULL, false},
    };
    char package[PATH_MAX], node[PATH_MAX + 64];
    const char *wanted = getenv("SLOTWIRE_CPU");
    const struct level *level = level_choose(levels, wanted);
    if (wanted != NULL && level == NULL)
        return fail("SLOTWIRE_CPU must be x86-64-v3 or x86-64-v2, not ", wanted);
    if (level == NULL)
        return fail("DPDK needs SSE4.2 and POPCNT (x86-64-v2: Intel since 2008, AMD since 2011), "
                    "which this processor lacks",
                    "; in a virtual machine, check the CPU model");
    if (!level->supported)
        return fail("SLOTWIRE_CPU: this processor does not support ", wanted);
    if (!package_find(package))
        return fail("cannot read /proc/self/exe: is /proc mounted?", "");
    snprintf(node, sizeof(node), "%s/lib/slotwire/%s/slotwire", package, level->name);
    execv(node, argv);
    fprintf(stderr, "slotwire: %s cannot be started: %m\n", node);
    return EXIT_FAILURE;
}
