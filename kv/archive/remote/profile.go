package remote

import (
	"cmp"
	"fmt"
	"os"
)

func profileName() string { return cmp.Or(os.Getenv("AWS_PROFILE"), "default") }

func profileFiles() (keysFile, configFile string) {
	return awsFile("AWS_SHARED_CREDENTIALS_FILE", "credentials"), awsFile("AWS_CONFIG_FILE", "config")
}

// place is a section of an AWS file.
type place struct{ file, section string }

// placesOf returns where a profile's settings can be, in the order of precedence.
func placesOf(profile string) []place {
	keysFile, configFile := profileFiles()
	places := []place{{keysFile, profile}, {configFile, "profile " + profile}}
	if profile == "default" {
		places = append(places, place{configFile, profile})
	}
	return places
}

// checkProfileIsForAmazon fails if the AWS profile names a server, whose backups must not go to Amazon instead.
// Following the profile would be as wrong for an archive that is at Amazon already, so the user has to choose.
//
// A file that can't be read is an error only once its keys are needed.
func checkProfileIsForAmazon() error {
	profile := profileName()
	_, configFile := profileFiles()
	for _, place := range placesOf(profile) {
		settings, _ := readSection(place.file, place.section)
		endpoint := settings["endpoint_url"]
		if name := settings["services"]; name != "" {
			services, _ := readSection(configFile, "services "+name) // The nested settings appear beside their parents.
			if _, forS3 := services["s3"]; forS3 {
				endpoint = cmp.Or(endpoint, services["endpoint_url"])
			}
		}
		if endpoint != "" {
			return fmt.Errorf("the AWS profile %q has an endpoint_url, which LedgerKV does not use: set the parameter "+
				"endpoint or $AWS_ENDPOINT_URL to that server, or to https://s3.amazonaws.com for Amazon", profile)
		}
	}
	return nil
}
