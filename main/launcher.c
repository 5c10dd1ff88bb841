/* The program slotwire of a package for many machines: becomes the node that was built for this
 * one's processor, ../lib/slotwire/LEVEL/slotwire, with all arguments. It is compiled for any
 * x86-64, so that it can say what an old processor lacks.
 *
 * SLOTWIRE_CPU=LEVEL takes another build than the best one. */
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

/* The first that the processor has, or the one that is wanted; NULL: none. */
static const struct level *level_choose(const struct level *levels, const char *wanted)
{
    for (; levels->name != NULL; levels++) {
        if (wanted == NULL ? levels->supported : strcmp(wanted, levels->name) == 0)
            return levels;
    }
    return NULL;
}

/* Where the package is: two folders above this program. */
static bool package_find(char folder[PATH_MAX])
{
    ssize_t len = readlink("/proc/self/exe", folder, PATH_MAX - 1);
    folder[len > 0 ? len : 0] = '\0';
    for (int up = 0; up < 2; up++) {
        char *slash = strrchr(folder, '/');
        if (slash == NULL)
            return false;
        *slash = '\0';
    }
    return true;
}

int main(int argc, char **argv)
{
    __builtin_cpu_init();
    /* The best first. The last one is the least that DPDK, as Debian builds it, runs on. */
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
