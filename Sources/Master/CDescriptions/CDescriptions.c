#include "CDescriptions.h"

static const char text[] = {
#embed "descriptions.txt" suffix(, 0)
};

const char *tern_descriptions(void) { return text; }
