#include "CNode.h"

#include <errno.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

/* The requests and their layout are those of linux/ethtool.h. Features are bits in words of 32. */

static int ask(int file, const char *device, void *request) {
  struct ifreq head = {.ifr_data = request};
  if (strlen(device) >= IFNAMSIZ) return -ENODEV;
  strcpy(head.ifr_name, device);
  return ioctl(file, SIOCETHTOOL, &head) < 0 ? -errno : 0;
}

/* `memory` has room for `count` names, which is more than any other request needs. */
static int feature(int file, const char *device, const char *name, int wanted, uint32_t count,
                   void *memory) {
  struct ethtool_gstrings *names = memory;
  *names = (struct ethtool_gstrings){
      .cmd = ETHTOOL_GSTRINGS, .string_set = ETH_SS_FEATURES, .len = count};
  int result = ask(file, device, names);
  if (result < 0) return result;
  uint32_t index = 0, words = (count + 31) / 32;
  while (index < count &&
         strncmp((char *)names->data + index * ETH_GSTRING_LEN, name, ETH_GSTRING_LEN))
    index++;
  if (index == count) return 0;
  uint32_t word = index / 32, bit = 1u << index % 32;
  if (wanted >= 0) {
    struct ethtool_sfeatures *change = memset(memory, 0, count * ETH_GSTRING_LEN);
    *change = (struct ethtool_sfeatures){.cmd = ETHTOOL_SFEATURES, .size = words};
    change->features[word].valid = bit;
    change->features[word].requested = wanted ? bit : 0;
    if ((result = ask(file, device, change)) < 0) return result;
  }
  struct ethtool_gfeatures *state = memory;
  *state = (struct ethtool_gfeatures){.cmd = ETHTOOL_GFEATURES, .size = words};
  if ((result = ask(file, device, state)) < 0) return result;
  return (state->features[word].active & bit ? 1 : 0) |
         (state->features[word].available & bit ? 2 : 0);
}

int starling_node_feature(const char *device, const char *name, int wanted) {
  int file = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (file < 0) return -errno;
  union {
    struct ethtool_sset_info info;
    char room[sizeof(struct ethtool_sset_info) + sizeof(uint32_t)];
  } sets = {.room = {0}};
  sets.info.cmd = ETHTOOL_GSSET_INFO;
  sets.info.sset_mask = 1ull << ETH_SS_FEATURES;
  int result = ask(file, device, &sets);
  if (result == 0 && sets.info.sset_mask) {
    uint32_t count = sets.info.data[0];
    void *memory = calloc(count + 1, ETH_GSTRING_LEN);
    result = memory ? feature(file, device, name, wanted, count, memory) : -ENOMEM;
    free(memory);
  }
  close(file);
  return result;
}
