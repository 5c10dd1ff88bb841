/* The commit of this build. main/write_commit generates the definition. */
#pragma once
#include "version.h"

extern const struct version_commit commit_built;
