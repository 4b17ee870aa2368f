#include "rimrock/scheduler.h"
