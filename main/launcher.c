/* The `slotwire` executable of a portable package. It executes the build that suits this CPU,
 * ../lib/slotwire/LEVEL/slotwire, with the same arguments. It is compiled for the architecture's
 * baseline, so that it can report the features that an old CPU lacks.
 *
 * SLOTWIRE_CPU=LEVEL overrides the choice. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "cpu_levels.h"

static int fail(const char *what, const char *more)
{
    fprintf(stderr, "slotwire: %s%s\n", what, more);
    return EXIT_FAILURE;
}

/* Returns the level named by `wanted` or, if that is NULL, the first supported level. Returns NULL
 * if there is none. */
static const struct cpu_level *level_choose(const struct cpu_level *levels, const char *wanted)
{
    for (int i = 0; i < CPU_LEVELS; i++) {
        if (wanted == NULL ? levels[i].supported : strcmp(wanted, levels[i].name) == 0)
            return &levels[i];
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
    struct cpu_level levels[CPU_LEVELS];
    cpu_levels_get(levels);
    char package[PATH_MAX], node[PATH_MAX + 64];
    const char *wanted = getenv("SLOTWIRE_CPU");
    const struct cpu_level *level = level_choose(levels, wanted);
    if (wanted != NULL && level == NULL) {
        fprintf(stderr, "slotwire: SLOTWIRE_CPU must be %s or %s, not %s\n", levels[0].name,
                levels[1].name, wanted);
        return EXIT_FAILURE;
    }
    if (level == NULL)
        return fail("DPDK needs " CPU_MINIMUM ", which this processor lacks",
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
