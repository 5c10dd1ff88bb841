/* The output of slotwire --help. */
#pragma once

/* Prints the usage, and every directive with its default and description, to standard output. */
void usage_print(void);
