#include "version.h"

struct version_commit version_commit = {.hash = "00000000"};
