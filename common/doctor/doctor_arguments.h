/* Validates DPDK device arguments ("key=value,..."). A driver's PMD info string (doctor_drivers.h)
 * may list its arguments, but the list is rarely complete. An argument is therefore rejected only
 * if its key occurs nowhere in the executable, so that no driver can read it. Pure. */
#pragma once
#include <stddef.h>
#include "doctor_drivers.h"

/* Returns the length of the first argument. Commas in brackets belong to the value: "a=[1,3-5]". */
size_t doctor_argument_len(const char *arguments);
/* Returns false if an argument is unknown; why then names it and lists the driver's arguments.
 * driver is the device's driver, or an empty one if the device is absent. Accepts everything if the
 * executable has no PMD info strings, for example because it could not be read. */
bool doctor_arguments_known(const struct doctor_program *program,
                            const struct doctor_driver *driver, const char *arguments, char *why,
                            size_t size);
